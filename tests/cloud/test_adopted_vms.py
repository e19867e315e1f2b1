"""VMs of OpenNebula in each state keep their disks, snapshots and memory."""

from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab.cloud import IMAGE_READY, settle
from lab.cloudlab.guest import Guest
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.moving import Administrator, guest_of, host_of, migrate
from tests.cloud.old_cloud import OldCloud, sh, virsh, wait_for_write

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]


def populate(old: OldCloud) -> dict:
    """Each disk snapshot has one boot more than its number."""
    nas, shared = old.shared_datastores()
    tiny, thin = old.image("tiny", guests.tiny()), old.image("thin", guests.tiny(), nas)
    vms = {
        "saved": old.boot("saved", 0, [tiny]),
        "plain": old.boot("plain", 1, [tiny, old.image("raw", guests.tiny(), format="raw")]),
        "own": old.boot("own", 1, [old.image("own", guests.tiny(), persistent=True)]),
    }
    vms["saved"].system_snapshot()
    vms["saved"].reset()
    vms["own"].disk_snapshot()
    for name, state, host, options in (
        ("off", "POWEROFF", 0, {"images": [tiny]}),
        ("suspended", "SUSPENDED", 1, {"images": [thin], "datastore": shared}),
        ("stopped", "STOPPED", 0, {"images": [tiny]}),
        ("undeployed", "UNDEPLOYED", 1, {"images": [thin], "datastore": shared, "machine": "pc"}),
    ):
        vm = vms[name] = old.boot(name, host, state=state, **options)
        for _ in range(2):
            vm.disk_snapshot()
            vm.reset()
        vm.finish()
    return vms


@pytest.fixture(scope="module")
def moved(lab, tmp_path_factory):
    old = OldCloud(lab)
    vms = populate(old)
    pending = old.db.vm("pending", images=[0], state="PENDING", spec={"MEMORY": 16, "CPU": 0.1})
    old.write_database()
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        administrator.step("5. Check")
        assert "Zone 0 is active" in administrator.step("6. Activate")
        yield SimpleNamespace(old=old, vms=vms, pending=pending, zone=zone, cloud=cloud)
        assert "Total errors found: 0" in administrator.type("onedb fsck")


def boots(moved, guest: Guest, snapshot: int = -1) -> int:
    """What the tiny guest has counted, in a copy of its disk or of a snapshot."""
    image = guest.change("disksaveas", 0, "copy", "", snapshot)
    source = moved.cloud.info("image", image).findtext("SOURCE")
    read = sh(moved.old.hosts[0], 'qemu-io -r -f qcow2 -c "read -v 512 1" "$0"', source)
    moved.cloud.call("image.delete", image)
    settle(lambda: moved.cloud.find("image", "copy") is not None)
    return int(read.split()[1], 16)


def addresses(xml: str) -> dict:
    devices = ET.fromstring(xml).iterfind("devices/*/target[@dev]/..")
    return {it.find("target").get("dev"): it.find("address").attrib for it in devices}


def test_a_system_snapshot_of_opennebula_is_reverted(moved):
    guest = guest_of(moved, "saved")
    assert boots(moved, guest) == 2
    guest.change("snapshotrevert", 0)
    assert boots(moved, guest) == 1
    guest.change("snapshotcreate", "new")
    guest.act("poweroff-hard", State.POWEROFF)
    guest.act("resume", State.RUNNING)
    guest.change("snapshotrevert", 0)
    for number in (0, 1):
        guest.change("snapshotdelete", number)
    migrate(guest, live=True)
    assert boots(moved, guest) == 1


def test_a_guest_is_suspended_and_stopped_under_its_former_path(moved):
    guest = guest_of(moved, "plain")
    guest.change("attach", "DISK = [TYPE = fs, SIZE = 1, DEV_PREFIX = vd]")
    guest.act("stop", State.STOPPED)
    guest.act("resume", State.RUNNING)
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    assert boots(moved, guest) == 1
    assert not list(host_of(guest).path(moved.vms["plain"].directory).glob("disk.0.snap/*"))


def test_a_persistent_disk_returns_to_its_fetched_image(moved):
    guest = guest_of(moved, "own")
    guest.act("terminate-hard", State.DONE)
    image = moved.cloud.info("image", moved.cloud.find("image", "own"))
    file = moved.old.hosts[0].path(image.findtext("SOURCE"))
    assert [it.name for it in file.with_suffix(".snap").iterdir()] == ["0"]
    read = sh(moved.old.hosts[0], 'qemu-io -r -c "read -v 512 1" "$0"', image.findtext("SOURCE"))
    assert (image.findtext("STATE"), read.split()[1]) == (IMAGE_READY, "01")
    moved.cloud.call("image.delete", int(image.findtext("ID")))
    settle(file.exists)
    assert moved.old.front_end.path(image.findtext("SOURCE")).exists()


@pytest.mark.parametrize("name", ["stopped", "off", "suspended", "undeployed"])
def test_a_guest_that_did_not_run_continues_and_goes_back(moved, name):
    guest, old = guest_of(moved, name), moved.vms[name]
    has_memory = guest.state in (State.SUSPENDED, State.STOPPED)
    guest.act("resume", State.RUNNING)
    if not has_memory:
        wait_for_write(host_of(guest), old.domain)
    assert addresses(virsh(host_of(guest), "dumpxml", old.domain)) == addresses(old.started_as)
    assert [boots(moved, guest, it) for it in (1, -1)] == [2, 3 if has_memory else 4]
    migrate(guest, live=has_memory)
    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("resume", State.RUNNING)
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("disksnapshotrevert", 0, 0)
    guest.change("disksnapshotdelete", 0, 0)
    guest.act("resume", State.RUNNING)
    wait_for_write(host_of(guest), old.domain)
    assert boots(moved, guest) == 2
    guest.act("terminate-hard", State.DONE)


def test_a_pending_vm_has_waited_for_its_image(moved):
    Guest(moved.cloud, moved.zone, moved.pending).wait()
