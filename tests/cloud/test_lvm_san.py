"""Guests on LVM over iSCSI, with two paths, several LUNs, a devices file and mdadm.

The first host has Debian 12, and the second Debian 13, so guests move only in that direction.
"""

import re
from collections.abc import Iterator

import pytest

from lab.cloudlab.cloud import RECOVER, settle, vm_template
from lab.hostlab import full_hosts
from lab.hostlab.iscsi import Iscsi
from lab.hostlab.lab import Host, Lab
from lab.hostlab.lvm import EARLIER, San
from oned.agent.storage.lvm.diagnosis import UDEV_FILE
from oned.model.vm_states import State
from tests.cloud import every_operation, lvm_cloud
from tests.cloud.backup_cloud import Vault
from tests.cloud.every_operation import SECONDS, Marked, Site
from tests.cloud.host_checks import Fault, as_root, assert_named
from tests.cloud.lvm_cloud import (
    DISTINCT_KINDS,
    MARKER_OFFSET,
    check_placement,
    terminate,
    volumes_of,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(3600)]

FULL_HOSTS = 2
DEBIAN = (12, 13)
GROUP, OTHER_GROUP = "vg-one-100", "vg-one-103"
MB = 1 << 20

DEVICES_FILE = """
echo 'devices { use_devicesfile = 1 }' > /etc/lvm/lvmlocal.conf
mkdir -p /etc/lvm/devices; echo VERSION=1.1.1 > /etc/lvm/devices/system.devices
"""
GUEST_DATA = """
mkdir -p /shared/data; cd /tmp
truncate -s 16M raid raid-end lvm ext4 btrfs bcache table
loop() { device=$(losetup -f --show $1); $2 $device; losetup -d $device; }
array() {
    mdadm -C /dev/md9 -q --run -l1 -n2 -e $1 --homehost=guest --bitmap=none $2 missing
    udevadm settle; mdadm -qS /dev/md9
}
loop lvm 'vgcreate -q --devicesfile= guest'
loop raid 'array 1.2'; loop raid-end 'array 1.0'
mkfs.ext4 -qL guest ext4; mkfs.btrfs -qML guest btrfs; make-bcache -B bcache
printf '%450s\\x83...\\0\\10\\0\\0\\0\\10%50s\\x55\\xaa' | tr ' .' '\\0' | dd of=table conv=notrunc
mv raid raid-end lvm ext4 btrfs bcache table /shared/data
"""
"""What the disks of guests may hold."""
REACTIONS = """
udevadm settle
ls /sys/block | grep -E '^(md|bcache)'
ls /sys/fs/btrfs /sys/fs/bcache 2>/dev/null | grep -- -.*-
for device in /sys/block/dm-*; do
    grep -qE '^(vg--one|onezone)' $device/dm/name || continue
    udevadm info $device | grep -E 'ID_FS_|ID_PART_|disk/by-'
done
systemctl list-units -q --type=device '*vg*one*' '*onezone*'
lvm vgs --devicesfile= --noheadings -o vg_name | grep guest
true
"""
"""Prints what a host has made of that."""


@pytest.fixture(scope="module")
def san(lab: Lab) -> San:
    (shared := San(lab)).start()
    return shared


@pytest.fixture(scope="module")
def iscsi(lab: Lab, san: San) -> Iterator[Iscsi]:
    (target := Iscsi(lab)).start(luns=2)
    for host in lab.hosts:
        settle(lambda host=host: target.paths(host) != ["active"] * 4)
        as_root(host, f"udevadm settle{DEVICES_FILE}")
    lvm_cloud.create_groups(lab, [target.device(1), target.device(2)])
    as_root(lab.hosts[1], "lvm vgimportdevices --all")
    yield target
    target.remove()
    for host in lab.hosts:
        as_root(host, "rm -r /etc/lvm/lvmlocal.conf /etc/lvm/devices")


@pytest.fixture(scope="module")
def sites(
    lab: Lab, iscsi: Iscsi, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, Site]]:
    with (
        pytest.MonkeyPatch.context() as patch,
        lvm_cloud.sites(lab, tmp_path_factory.mktemp("san")) as found,
    ):
        patch.setenv("ONE_XMLRPC_TIMEOUT", "900")
        zone, cloud = found["lvm"].zone, found["lvm"].cloud
        # A check may take longer than a follower waits.
        leader = zone.local.servers[zone.leader()[0]]
        cloud.client = cloud.client.at(leader.endpoint, timeout_seconds=60)
        yield found


@pytest.fixture(scope="module")
def data(lab: Lab) -> list[str]:
    as_root(lab.hosts[0], GUEST_DATA)
    return sorted(it.name for it in (lab.shared / "data").iterdir())


def reactions(host: Host) -> str:
    return host.run("bash", "-c", REACTIONS, user="root")


def test_a_guest_outlasts_a_lost_path_an_unseen_lun_and_a_live_migration(
    lab: Lab, sites: dict[str, Site], san: San, iscsi: Iscsi
) -> None:
    (first, second), site = lab.hosts, sites["lvm"]
    cloud, guest = site.cloud, Marked.boot(site, host=0)
    for portal in iscsi.portals:  # One of them carries the I/O.
        with iscsi.cut(first, portal):
            guest.mark()
            settle(lambda: iscsi.paths(first) != ["active"] * 2 + ["failed"] * 2)
        settle(lambda: iscsi.paths(first) != ["active"] * 4)

    lun = iscsi.add_lun()
    as_root(first, "iscsiadm -m session --rescan")
    settle(lambda: iscsi.paths(first) != ["active"] * 6)
    script = full_hosts.commands("lvm.md#Enlarge a group").replace("/dev/mapper/lun3", lun)
    as_root(first, f"udevadm settle\n{script}pvchange --allocatable n {iscsi.device(1)}")
    guest.change("diskresize", 0, "64")
    assert lun in as_root(first, f"lvs --all -o devices {GROUP}")

    # The second host takes neither a new guest nor that one, and writes nothing.
    version = f"vgs --noheadings -o vg_seqno,vg_missing_pv_count {GROUP}"
    before = as_root(first, version)
    vm = cloud.call("vm.allocate", vm_template(site.tiny()), True)
    cloud.call("vm.deploy", vm, cloud.host_id(second), False, site.system)
    guest.call("migrate", cloud.host_id(second), True, False, -1, 0)
    for each in (vm, guest.vm):
        settle(lambda each=each: not cloud.info("vm", each).findtext(".//ERROR"), SECONDS)
        assert f"lacks 1 of the disks of {GROUP}" in cloud.info("vm", each).findtext(".//ERROR")
    cloud.wait_for_vm(guest.vm, State.RUNNING)
    assert (guest.host.name, as_root(first, version)) == (first.name, before)
    guest.mark()

    as_root(second, "iscsiadm -m session --rescan")
    settle(lambda: iscsi.paths(second) != ["active"] * 6)
    as_root(second, f"udevadm settle; lvm lvmdevices --adddev {lun}")
    guest.call("update", "", 0)  # without its ERROR
    guest.migrate(live=True)
    marker = guest.mark()
    guest.flush()
    assert san.read(volumes_of(guest)[0], MARKER_OFFSET, 512, second)[0] == marker
    check_placement(san, guest)
    cloud.call("vm.recover", vm, RECOVER["delete"])
    terminate(san, guest)
    as_root(first, f"pvchange --allocatable y {iscsi.device(1)}")


def test_hosts_ignore_what_volumes_hold(lab: Lab, iscsi: Iscsi, data: list[str]) -> None:
    """One volume has the group's last extent, and a RAID signature at its end."""
    lun, (first, _) = iscsi.device(2), lab.hosts
    extents = int(as_root(first, f"pvs --noheadings -o pv_pe_count {lun}"))
    volumes = " ".join(f"{OTHER_GROUP}/{it}" for it in data)
    for name in data:
        place = f"{lun}:{extents - 4}-" if name == "raid-end" else ""
        as_root(first, f"lvcreate -y -ky -K -Zn -Wn -L16m -n {name} {OTHER_GROUP} {place}")
        as_root(first, f"dd if=/shared/data/{name} of=/dev/{OTHER_GROUP}/{name} bs=1M conv=fsync")
    for host in lab.hosts:
        as_root(host, f"lvchange -K -ay {volumes}")
        as_root(host, "udevadm trigger -s block -c add; udevadm trigger -s block")
        assert not reactions(host)
        assert "ID_FS_TYPE=LVM2_member" in as_root(host, f"udevadm info {lun}")
        as_root(host, f"lvchange -an {volumes}")
    as_root(first, f"lvremove -y {volumes}")


@pytest.mark.usefixtures("data")
def test_a_guests_raid_is_named_if_the_rule_is_missing(
    lab: Lab, sites: dict[str, Site], san: San
) -> None:
    """With the rule, it also migrates, and the target ignores its stand-in."""
    site, (first, second) = sites["thin"], lab.hosts
    cloud, guest = site.cloud, Marked.boot(site, host=0)
    image = cloud.ensure("image", "raid", "PATH = /shared/data/raid", site.images)
    site.wait_for_image(image)
    disk = guest.attach(f"IMAGE_ID = {image}")
    guest.mark()
    guest.migrate(live=True)
    assert not reactions(first) + reactions(second)

    guest.act("poweroff-hard", State.POWEROFF)
    as_root(second, f"rm {UDEV_FILE}; udevadm control --reload")
    volume = volumes_of(guest)[-1]  # udev remembers the rule's flags while it is active.
    as_root(second, f"dmsetup remove onezone.{volume.replace('-', '_').replace('/', '.')}")
    as_root(second, f"lvchange -an {volume}; lvchange -K -ay {volume}")
    array = re.search(r"(?m)^md\d+", reactions(second))
    assert array
    guest.call("detach", disk)
    settle(lambda: not cloud.info("vm", guest.vm).findtext(".//ERROR"), SECONDS)
    assert f"in use by /dev/{array[0]} on" in cloud.info("vm", guest.vm).findtext(".//ERROR")
    assert_named(cloud, second, Fault("true", "udev reads what guests write"))
    as_root(second, f"mdadm --stop /dev/{array[0]}; lvremove -y {volume}")
    guest.call("update", "", 0)  # without its ERROR
    terminate(san, guest)


def test_a_lun_without_multipath_is_named(lab: Lab, sites: dict[str, Site], iscsi: Iscsi) -> None:
    host, lun = lab.hosts[1], iscsi.device(2)
    path = as_root(host, f"ls /sys/block/$(basename $(realpath {lun}))/slaves").split()[0]
    wwid, copy = lun.rpartition("/")[2], "cp /etc/lvm/devices/system.devices /tmp"
    cause = f"{copy}; lvm lvmdevices --deldev {lun}; multipath -f {wwid}; multipath -w {wwid}"
    cause += "; udevadm trigger -s block -y 'sd*'; udevadm settle"
    cause += f"; lvm lvmdevices --yes --adddev /dev/{path}"
    repair = f"multipath -a {wwid}; multipath; udevadm trigger -s block -y 'sd*'; udevadm settle"
    repair += "; cp /tmp/system.devices /etc/lvm/devices"
    assert_named(sites["lvm"].cloud, host, Fault(cause, f"{OTHER_GROUP} uses /dev/sd. but", repair))


@pytest.mark.parametrize("kind", DISTINCT_KINDS)
def test_a_guest_rests_moves_and_is_copied(
    lab: Lab, sites: dict[str, Site], san: San, kind: str
) -> None:
    site = sites[kind]
    cloud, guest = site.cloud, Marked.boot(site)
    for _ in every_operation.pauses(guest):
        check_placement(san, guest)

    markers, saved = [guest.mark()], guest.change("disksaveas", 0, f"saved-{kind}", "", -1)
    site.wait_for_image(saved)
    markers.append(guest.mark())
    (backup,) = (vault := Vault(cloud, "rsync")).back_up(guest)
    guest.mark()
    terminate(san, guest)

    restored, _ = vault.restore_as_new(backup, site.images, "")
    vms = (
        cloud.call("vm.allocate", vm_template(saved), True),
        cloud.call("template.instantiate", restored, "", True, "", False),
    )
    for vm, host, marker in zip(vms, lab.hosts, markers, strict=True):
        copy = Marked(cloud, site.zone, vm)
        copy.change("deploy", cloud.host_id(host), False, site.system)
        copy.check(marker)
        assert EARLIER * 8 not in san.read(volumes_of(copy)[0], 0, 4 * MB, host)
        if host.name == lab.hosts[0].name:
            copy.migrate(live=False)
            check_placement(san, copy)
        terminate(san, copy)
