"""Which disks a backup holds by default, and who has the backups after a change of owner."""

from contextlib import closing
from dataclasses import replace

import pytest
from lxml import etree

from oned.model.calls.data_migrations import DECLARED
from oned.model.calls.failures import Failure
from oned.resources.vms.model import Vm
from tests.oned.resources.support.backup_zone import INCREMENTAL, STORED_MB, VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call

FIRST = 3
BOB = replace(ALICE, uid=3, uname="bob")
SYSTEM = "DISK=[IMAGE=linux, DEV_PREFIX=vd]"


def volatile(more=""):
    return f"DISK=[TYPE=fs, SIZE=5, DEV_PREFIX=vd{more}]"


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        yield made


def in_template(zone, oid, path):
    body = zone.admin("template.info", int(oid), False, False)
    return [element.text for element in etree.fromstring(body).xpath(path)]


def saved(zone, image=FIRST):
    return zone.shown("BACKUP_DISK_IDS/ID", "image", image)


@pytest.mark.parametrize(
    ("config", "disk", "ids"),
    [
        ("", volatile(), ["0", "1"]),
        ("BACKUP_CONFIG=[KEEP_LAST=3]", volatile(), ["0", "1"]),
        ("BACKUP_CONFIG=[BACKUP_VOLATILE=NO]", volatile(), ["0"]),
        ("", volatile(", BACKUP=no"), ["0"]),
        ("", "DISK=[TYPE=swap, SIZE=5]", ["0"]),
    ],
)
def test_a_disk_is_saved_unless_it_opts_out(zone, config, disk, ids):
    zone.boot(config, f"{SYSTEM} {disk}")
    zone.back_up()
    assert saved(zone) == ids
    assert len(zone.works[-2]["disks"]) == len(ids)


def test_restores_bring_a_volatile_disk_back(zone):
    zone.boot(disks=f"{SYSTEM} {volatile()}")
    zone.back_up(), zone.act("poweroff")
    zone.admin("vm.restore", 0, FIRST, -1, -1), zone.finish()
    assert [it["name"] for it in zone.works[-1]["disks"]] == ["disk.0", "disk.1"]
    zone.describe(disks=("disk.0", "disk.1"))
    template, *images = zone.admin("image.restore", FIRST, 1, text("")).split()
    assert in_template(zone, template, "TEMPLATE/DISK/IMAGE_ID") == images
    assert len(images) == 2


def test_a_restore_in_place_leaves_out_a_detached_disk(zone):
    zone.boot(disks=f"{SYSTEM} {volatile()}")
    zone.back_up(), zone.act("poweroff")
    zone.admin("vm.detach", 0, 1), zone.finish()
    zone.admin("vm.restore", 0, FIRST, -1, -1), zone.finish()
    assert [it["name"] for it in zone.works[-1]["disks"]] == ["disk.0"]


def test_a_new_volatile_disk_keeps_the_increments(zone):
    zone.boot(INCREMENTAL, f"{SYSTEM} {volatile()}")
    zone.admin("vm.attach", 0, text(volatile())), zone.finish()
    zone.back_up(), zone.back_up()
    assert (zone.chains(), saved(zone)) == ([[0, 1]], ["0", "1", "2"])


def test_a_raw_volatile_disk_is_saved_in_full_backups_with_a_warning(zone):
    zone.boot(INCREMENTAL)
    zone.admin("vm.attach", 0, text(volatile(", FORMAT=raw"))), zone.finish()
    assert "Each backup is a full one: disk 1" in zone.shown("USER_TEMPLATE/*")[0]
    zone.back_up(), zone.back_up()
    assert (zone.chains(), saved(zone)) == ([[], []], ["0", "1"])
    zone.configure("DISK_IDS=0")
    zone.back_up(), zone.back_up()
    assert zone.chains() == [[], [], [0, 1]]


def test_a_raw_image_rules_out_increments(zone):
    zone.boot()
    with zone.draft() as draft:
        spec = draft.edit(Vm, 0).spec
        disk = spec.vector("DISK")
        spec.set("DISK", type(disk)({**disk, "FORMAT": "raw"}))
    with pytest.raises(Failure, match="cannot use backup increment mode, disk 0 is a raw file"):
        zone.configure("MODE=INCREMENT")


def test_the_migration_removes_what_nobody_has_chosen(zone):
    copied = "BACKUP_VOLATILE=NO, FS_FREEZE=NONE, MODE=INCREMENT, KEEP_LAST=2"
    zone.boot(f"BACKUP_CONFIG=[{copied}]", f"{SYSTEM} {volatile()}")
    job = f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} {copied.replace(',', '')}"
    zone(ALICE, "one.backupjob.allocate", text(job))
    template = zone(ALICE, "one.vm.save", 0, "saved")
    for kind, oid in (("backupjob", 0), ("vm", 0), ("vmtemplate", template)):
        with zone.draft() as draft:
            DECLARED[f"backup-defaults-{kind}"].step(draft, oid)
    assert in_template(zone, template, ".//BACKUP_VOLATILE") == []
    assert zone.shown(".//KEEP_LAST|.//MODE") == ["FULL"]
    zone(ALICE, "one.backupjob.backup", 0), zone.visit(), zone.finish()
    assert (zone.chains(), saved(zone)) == ([[0]], ["0", "1"])


def owners(zone):
    return [zone.shown("UNAME", "image", oid)[0] for oid in zone.backups()]


@pytest.mark.parametrize(
    "call", [("vm.chown", 0, BOB.uid, -1), ("user.handover", ALICE.uid, BOB.uid, -1, False)]
)
def test_backups_and_their_quota_follow_the_vm(zone, call):
    zone.boot(INCREMENTAL)
    zone.back_up()
    zone.admin("vm.backup", 0, VAULT, True)
    zone.admin(*call), zone.finish(), zone.back_up()
    assert (owners(zone), zone.charged(), zone.chains()) == (["bob"] * 2, (0, 0), [[0], [0, 1]])
    used = zone.shown(f"DATASTORE_QUOTA/DATASTORE[ID={VAULT}]/SIZE_USED", "user", BOB.uid)
    assert used == [str(3 * STORED_MB)]


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (("image.lock", FIRST, 2, False), "they are locked"),
        (("user.quota", BOB.uid, text(f"DATASTORE=[ID={VAULT}, IMAGES=1]")), "has no room"),
    ],
)
def test_the_caller_is_told_why_a_backup_stays(zone, call, reason):
    zone.boot()
    zone.back_up(), zone.back_up()
    zone.admin(*call)
    chown = new_call(zone, ONEADMIN)
    METHODS.get("one.vm.chown").handler(chown, 0, BOB.uid, -1)
    zone.write(chown.changes)
    assert (owners(zone), zone.charged()) == (["alice", "bob"], (1, STORED_MB))
    assert reason in str(chown.warnings)


@pytest.mark.parametrize("keeps_vm", [True, False])
def test_a_new_owner_restores_none_of_the_former_owners_texts(zone, keeps_vm):
    zone.boot("NOTE=secret CONTEXT=[PASSWORD=secret] GRAPHICS=[TYPE=VNC, PASSWD=secret]")
    zone.back_up(), zone.describe()
    zone.admin("vm.update", 0, text("NOTE=public"), 0)
    clean = text("CONTEXT=[PASSWORD=public] GRAPHICS=[TYPE=VNC, PASSWD=public]")
    zone.admin("vm.updateconf", 0, clean, 1), zone.finish()
    zone.admin("vm.chown" if keeps_vm else "image.chown", 0 if keeps_vm else FIRST, BOB.uid, -1)
    template = int(zone(BOB, "one.image.restore", FIRST, 1, text("")).split()[0])
    body = zone(BOB, "one.template.info", template, False, True)
    assert ("secret" in body, "public" in body) == (False, keeps_vm)


@pytest.mark.parametrize(
    ("method", "given", "warning"),
    [
        ("backupjob.allocate", "BACKUP_VMS=ALL", "The job has no DATASTORE_ID"),
        ("backupjob.allocate", "BACKUP_VMS=0", "The job has no DATASTORE_ID"),
        ("backupjob.allocate", f"BACKUP_VMS=0 DATASTORE_ID={VAULT}", ""),
        ("vm.schedadd", "SCHED_ACTION=[ACTION=backup, TIME=+60]", "No datastore was chosen"),
        ("vm.schedadd", f"SCHED_ACTION=[ACTION=backup, TIME=+60, ARGS={VAULT}]", ""),
    ],
)
def test_later_backups_without_a_datastore_get_a_warning(zone, method, given, warning):
    vm = [zone.boot()] * method.startswith("vm")
    call = new_call(zone, ALICE, f"one.{method}")
    METHODS.get(call.method).handler(call, *vm, text(f"NAME=job {given}"))
    assert [warning in it for it in call.warnings] == [True] * bool(warning)
