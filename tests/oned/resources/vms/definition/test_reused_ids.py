"""What outlives a device or a snapshot never comes to mean the next one with its ID."""

from contextlib import closing

import pytest

from oned.agent.protocol.backups import DUMMY_SOURCE
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.model.vm_states import State
from oned.resources.images import Image
from oned.resources.vms.backups import contents
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector
from tests.oned.resources.support.backup_zone import VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, new_call
from tests.oned.resources.support.hotplug_zone import NIC, RECREATE

BACKUP = 3
CLONE, PERSISTENT = "DISK=[IMAGE=linux, DEV_PREFIX=vd]", "DISK=[IMAGE=data, DEV_PREFIX=vd]"
VOLATILE = "DISK=[TYPE=fs, SIZE=10, DEV_PREFIX=vd]"
EITHER_RECORD = pytest.mark.parametrize("has_record", [True, False], ids=["recorded", "asked"])


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        yield made


def back_up(zone, second, *, has_record=True):
    """Back up VM 0 with two disks, and power it off."""
    zone.boot("BACKUP_CONFIG=[BACKUP_VOLATILE=YES]", f"{CLONE} {second}")
    zone.back_up()
    if not has_record:
        zone.describe(disks=("disk.0", "disk.1"))
        with zone.draft() as draft:
            draft.edit(Image, BACKUP).template.remove("BACKUP_DISKS")
    zone.act("poweroff")


def replace_disk(zone, new):
    zone.complete("detach", 1)
    zone.complete("attach", new)


def restored(zone, vm=0, disk=-1, backup=BACKUP):
    zone.admin("vm.restore", vm, backup, -1, disk)
    zone.finish()
    return [it["name"] for it in zone.works[-1]["disks"]]


def schedule(zone, action, arguments, more=""):
    vector = f'SCHED_ACTION=[ACTION={action}, ARGS="{arguments}", TIME="+1000"{more}]'
    zone(ALICE, "one.vm.schedadd", 0, text(vector))


def scheduled(zone):
    return zone.shown("TEMPLATE/SCHED_ACTION/ARGS")


@EITHER_RECORD
@pytest.mark.parametrize(
    ("old", "new"),
    [
        *((CLONE, PERSISTENT), (CLONE, CLONE), (CLONE, VOLATILE)),
        *((VOLATILE, VOLATILE), (VOLATILE, PERSISTENT), (PERSISTENT, CLONE)),
    ],
)
def test_a_restore_overwrites_a_later_disk_only_if_it_is_named(zone, old, new, has_record):
    back_up(zone, old, has_record=has_record)
    replace_disk(zone, new)
    with pytest.raises(Failure, match=r"Disk 1 is not the disk that backup 3 has.*--disk-id"):
        restored(zone)
    assert (zone.order(), zone.state()) == (None, State.POWEROFF)
    assert restored(zone, disk=0) == ["disk.0"]
    assert "as requested" not in zone.admin("vm.log", 0)
    assert restored(zone, disk=1) == ["disk.1"]
    assert "Disk 1 is overwritten as requested" in zone.admin("vm.log", 0)


@EITHER_RECORD
def test_a_persistent_image_is_the_same_disk_when_it_comes_back(zone, has_record):
    back_up(zone, PERSISTENT, has_record=has_record)
    replace_disk(zone, PERSISTENT)
    assert restored(zone) == ["disk.0", "disk.1"]
    assert any(query["query"] == "backup" for _, query in zone.asked) != has_record


def test_an_image_is_not_overwritten_with_its_former_clone(zone):
    zone.imported(zone.image("NAME=golden"))
    zone.boot(disks=f"{CLONE} DISK=[IMAGE=golden, DEV_PREFIX=vd]")
    zone.back_up(), zone.act("poweroff"), zone.complete("detach", 1)
    zone(ALICE, "one.image.persistent", 3, True)
    zone.complete("attach", "DISK=[IMAGE=golden, DEV_PREFIX=vd]")
    with pytest.raises(Failure, match="Disk 1 is not the disk"):
        restored(zone, backup=4)


def test_each_attached_disk_is_restored_from_its_own_backup(zone):
    back_up(zone, CLONE)
    replace_disk(zone, CLONE)
    zone.back_up()
    zone(ALICE, "one.image.update", BACKUP + 1, text("BACKUP_DISKS=0"), 0)
    assert restored(zone, backup=BACKUP + 1) == ["disk.0", "disk.1"]
    replace_disk(zone, CLONE)
    with pytest.raises(Failure, match="Disk 1 is not the disk"):
        restored(zone, backup=BACKUP + 1)


@EITHER_RECORD
def test_the_backup_of_another_vm_is_restored_only_to_a_named_disk(zone, has_record):
    back_up(zone, CLONE, has_record=has_record)
    other = zone.boot(disks=f"{CLONE} {CLONE}")
    zone.admin("vm.action", "poweroff", other), zone.finish()
    with pytest.raises(Failure, match="Backup 3 is of VM 0, not of VM 1"):
        restored(zone, other)
    assert restored(zone, other, disk=1) == ["disk.1"]


def test_a_backup_that_cannot_be_checked_is_restored_only_to_a_named_disk(zone):
    back_up(zone, CLONE, has_record=False)
    zone.describe("<VM>")
    with pytest.raises(Failure, match=r"vm\.xml is damaged.*--disk-id"):
        restored(zone)
    assert restored(zone, disk=1) == ["disk.1"]


@pytest.mark.parametrize("source", ["a0000000", DUMMY_SOURCE])
def test_a_backup_without_any_identity_of_its_disks_is_checked(zone, source):
    zone.boot(disks=CLONE), zone.complete("attach", VOLATILE)
    with zone.draft() as draft:
        spec = draft.edit(Vm, 0).spec
        disks = [checks.given(disk, without=["ATTACH_SEQ"]) for disk in spec.vectors("DISK")]
        spec.remove("DISK")
        for disk in disks:
            spec.add("DISK", Vector(disk))
    zone.configure("BACKUP_VOLATILE=YES"), zone.admin("vm.backup", 0, VAULT, False)
    zone.answer(), zone.answer(details={"source": source}), zone.act("poweroff")
    with zone.draft() as draft:
        draft.edit(Image, BACKUP).template.remove("BACKUP_DISKS")
    zone.describe(disks=("disk.0", "disk.1"))
    assert contents.difference(*compared(zone)) == ""
    replace_disk(zone, VOLATILE)
    assert contents.difference(*compared(zone)).startswith("Disk 1 is not the disk")


def compared(zone):
    vm = Vm.load(zone, 0)
    return new_call(zone, ALICE), Image.load(zone, BACKUP), -1, vm, vm.spec.vectors("DISK")


def test_the_boot_order_loses_detached_devices(zone):
    zone.boot(f'{NIC} {NIC} OS=[BOOT="nic1,disk1,nic0,disk0"]', f"{CLONE} {CLONE}")
    zone.complete("detach", 1)
    assert zone.shown("TEMPLATE/OS/BOOT") == ["nic1,nic0,disk0"]
    zone.complete("detachnic", 1), zone.complete("detachnic", 0), zone.complete("detach", 0)
    assert zone.shown("TEMPLATE/OS/BOOT") == []


@pytest.mark.parametrize(
    ("before", "after", "saved"), [("0,1", ["0"], ["0"]), ("1", [], ["0", "1"])]
)
def test_a_detached_disk_leaves_disk_ids_and_the_last_one_ends_it(zone, before, after, saved):
    zone.boot(f'BACKUP_CONFIG=[DISK_IDS="{before}"]', f"{CLONE} {CLONE}")
    replace_disk(zone, PERSISTENT)
    assert zone.shown(".//DISK_IDS") == after
    zone.back_up()
    assert zone.shown("BACKUP_DISK_IDS/ID", "image", BACKUP) == saved


def test_the_actions_of_a_detached_disk_are_deleted(zone):
    zone.boot(disks=f"{CLONE} {CLONE}")
    schedule(zone, "disk-snapshot-create", "1,daily", ", REPEAT=3, DAYS=24")
    schedule(zone, "disk-snapshot-revert", "1,0"), schedule(zone, "disk-snapshot-delete", "0,1")
    schedule(zone, "snapshot-revert", "1")
    zone.complete("detach", 1)
    assert scheduled(zone) == ["0,1", "1"]
    assert "(disk-snapshot-revert) is deleted: its disk 1" in zone.admin("vm.log", 0)


def test_an_attach_drops_references_to_a_former_device(zone):
    zone.boot(NIC)
    schedule(zone, "disk-snapshot-revert", "1,0"), schedule(zone, "disk-snapshot-create", "1,new")
    with zone.draft() as draft:
        vm = draft.edit(Vm, 0)
        hardware.set_item(vm, "OS", "BOOT", "disk1,nic1,disk0")
        vm.backups = vm.backups.configured(DISK_IDS="0,1")
    zone.complete("attach", PERSISTENT), zone.complete("attachnic", NIC)
    assert zone.shown("TEMPLATE/OS/BOOT|.//DISK_IDS") == ["disk0", "0"]
    assert scheduled(zone) == ["1,new"]


def test_a_single_action_goes_with_its_snapshot(zone):
    zone.boot()
    zone(ALICE, "one.vm.snapshotcreate", 0, "")
    zone.finish()
    schedule(zone, "snapshot-revert", "0"), schedule(zone, "disk-snapshot-revert", "0,0")
    schedule(zone, "snapshot-delete", "00", ", REPEAT=3, DAYS=24")
    zone.complete("snapshotdelete", 0)
    assert scheduled(zone) == ["0,0", "00"]
    zone(ALICE, "one.vm.disksnapshotcreate", 0, 0, ""), zone.finish()
    zone.admin("vm.recover", 0, RECREATE), zone.finish()
    assert scheduled(zone) == ["00"]


def test_the_disk_ids_of_a_job_stay_because_they_are_those_of_all_its_vms(zone):
    zone.boot(disks=f"{CLONE} {CLONE}")
    job = text(f'NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} DISK_IDS="0,1"')
    zone(ALICE, "one.backupjob.allocate", job)

    def run_job():
        zone(ALICE, "one.backupjob.backup", 0)
        zone.visit(), zone.finish()

    run_job(), zone.complete("detach", 1), run_job()
    assert zone.shown("BACKUP_DISK_IDS/ID", "image", BACKUP + 1) == ["0"]


def test_the_warnings_about_a_nic_go_with_it(zone):
    zone.boot("", CLONE)
    ranges = [f"AR=[TYPE=IP4, IP={it}, SIZE=1, GATEWAY={it}]" for it in ("10.9.0.1", "10.9.1.1")]
    zone.admin("vn.allocate", text(f"NAME=tiny VN_MAD=fw {' '.join(ranges)}"), -1)
    for _ in range(2):
        zone.admin("vm.attachnic", 0, text("NIC=[NETWORK=tiny, NETWORK_UID=0]"))
        zone.finish()
    first, second = zone.shown("USER_TEMPLATE/TEMPLATE_WARNING")[0].splitlines()
    assert "gateway of the network “tiny”" in first
    for line, left in ((first, [second]), (second, [])):
        zone.complete("detachnic", int(line.split()[1]))
        assert zone.shown("USER_TEMPLATE/TEMPLATE_WARNING") == left
