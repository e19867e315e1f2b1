"""VMs that are older than their OpenNebula, or than their datastores' drivers, keep their data."""

from types import SimpleNamespace

import pytest

from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.moving import Administrator, guest_of, host_of, migrate
from tests.cloud.old_cloud import OldCloud, OldVm, sh, virsh, wait_for_write

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

EMULATOR = "/usr/bin/qemu-kvm-one"
INSTALL = f"""mkdir -p /run/bin/upper /run/bin/work
ln -s qemu-system-x86_64 /run/bin/upper/qemu-kvm-one
mount -t overlay -o lowerdir=/usr/bin,upperdir=/run/bin/upper,workdir=/run/bin/work bin /usr/bin
test -x {EMULATOR}"""
SETTINGS = """cd /var/lib/one; mkdir -p remotes/etc/vmm/kvm remotes/vnm/fw/pre.d
echo 'export MIGRATE_OPTIONS=--unsafe' >remotes/etc/vmm/kvm/kvmrc
install /dev/null remotes/vnm/fw/pre.d/route"""
COPIED = {"TM_MAD": "ssh", "LN_TARGET": "SYSTEM"}
DISKS = {
    # The file's format, whether it is persistent, the VM's state, and the changes to its DISK.
    "copied-raw": ("raw", True, "RUNNING", COPIED),
    "copied": ("qcow2", True, "POWEROFF", COPIED),
    "no-format": ("qcow2", False, "POWEROFF", {"FORMAT": None}),
    "mislabelled": ("qcow2", False, "RUNNING", {"FORMAT": None}),
    "no-driver": ("qcow2", False, "POWEROFF", {"FORMAT": None, "DRIVER": None}),
}


def populate(old: OldCloud) -> dict:
    """Each guest has booted once. Only the first host has OpenNebula's name for QEMU."""
    nas, shared = old.shared_datastores()
    old.hosts[0].run("sh", "-ec", INSTALL, user="root")
    sh(old.front_end, SETTINGS)
    vms = {}
    for name, (disk_format, persistent, state, changes) in DISKS.items():
        image = old.image(name, guests.tiny(), nas, format=disk_format, persistent=persistent)
        vm = vms[name] = OldVm(old, name, 1, [image], datastore=shared, state=state)
        vm.tm_mad = "local" if persistent else vm.tm_mad
        vm.start()
        vm.finish()
        vm.spec["DISK"][0] = {
            k: it for k, it in (vm.spec["DISK"][0] | changes).items() if it is not None
        }
        if name in ("mislabelled", "no-driver"):  # as the upgrade to 6.0 guesses
            old.db.objects["IMAGE"][image]["FORMAT"] = "raw"
    tiny = old.image("tiny", guests.tiny(), nas)
    for state in ("RUNNING", "SUSPENDED"):
        options = {"datastore": shared, "state": state, "emulator": EMULATOR}
        vms[state] = old.boot(state.lower(), 0, [tiny], **options).finish()
    return vms


@pytest.fixture(scope="module")
def moved(lab, tmp_path_factory):
    old = OldCloud(lab)
    vms = populate(old)
    old.write_database()
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        vm = vms["copied"]
        vm.sh(f"mv disk.0 kept; ln -s {vm.spec['DISK'][0]['SOURCE']} disk.0")
        refusal = administrator.type("onezone activate 0 --check --front-end old", fails=True)
        vm.sh("mv kept disk.0")
        assert "Zone 0 is active" in administrator.step("6. Activate")
        yield SimpleNamespace(old=old, vms=vms, zone=zone, cloud=cloud, refusal=refusal)
        assert "Total errors found: 0" in administrator.type("onedb fsck")


def test_the_check_has_read_the_disks_and_the_drivers_files(moved):
    for part in ("VM 1: disk.0 should be a copy", "MIGRATE_OPTIONS", "vnm/fw/pre.d/route"):
        assert part in moved.refusal


@pytest.mark.parametrize("name", DISKS)
def test_the_next_boot_continues_with_the_guests_data(moved, name):
    guest, vm, (disk_format, persistent, *_) = guest_of(moved, name), moved.vms[name], DISKS[name]
    if guest.state is State.RUNNING:
        guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    wait_for_write(vm.host, vm.domain)
    guest.act("poweroff-hard", State.POWEROFF)
    path = f"{vm.directory}/disk.0"
    if persistent:
        guest.act("terminate", State.DONE)
        path = vm.spec["DISK"][0]["SOURCE"]
    read = sh(vm.host, 'qemu-io -r -f "$1" -c "read -v 512 1" "$0"', path, disk_format)
    assert int(read.split()[1], 16) == 2


@pytest.mark.parametrize("state", ["RUNNING", "SUSPENDED"])
def test_a_guest_moves_to_a_host_without_opennebulas_package(moved, state):
    guest = guest_of(moved, state)
    migrate(guest, live=state == "RUNNING")
    if state == "SUSPENDED":
        guest.act("resume", State.RUNNING)
    assert host_of(guest).name == moved.old.hosts[1].name
    assert virsh(host_of(guest), "domstate", moved.vms[state].domain).strip() == "running"
