"""KEEP_LAST deletes and merges only what its users may delete."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.resources.vms.methods import due_actions
from tests.oned.resources.support.backup_zone import INCREMENTAL, VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN

FIRST = 3
BOB = replace(ALICE, uid=3, uname="bob")
KEEP_ONE = "BACKUP_CONFIG=[KEEP_LAST=1]"
TO_GROUP = (1, 1, 0, 1, 1, 0, 0, 0, 0)


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        yield made


@pytest.mark.parametrize(
    "change",
    [
        ("vm.chown", 0, BOB.uid, -1),
        ("image.chown", FIRST, ONEADMIN.uid, -1),
        ("image.chmod", FIRST, 1, 0, 0, 0, 0, 0, 0, 0, 0),
    ],
    ids=lambda it: it[0],
)
def test_a_backup_that_the_owner_may_not_delete_stays_and_does_not_count(zone, change):
    zone.boot("BACKUP_CONFIG=[KEEP_LAST=2]")
    zone.back_up()
    zone.admin(*change)
    for _ in range(3):
        zone.back_up()
    assert zone.backups() == [FIRST, FIRST + 2, FIRST + 3]
    assert "KEEP_LAST leaves 1 of the backups" in zone.admin("vm.log", 0)


def test_the_job_of_a_token_leaves_the_backups_in_other_groups(zone):
    zone.boot()
    zone.back_up()
    zone.admin("image.chown", FIRST, -1, zone.admin("group.allocate", "other"))
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} KEEP_LAST=1")
    zone(
        ALICE,
        "one.backupjob.backup",
        zone(replace(ALICE, restricted=True), "one.backupjob.allocate", job),
    )
    zone.visit(), zone.finish()
    assert zone.backups() == [FIRST, FIRST + 1]


def test_a_backup_that_was_shared_with_the_new_owner_is_deleted(zone):
    zone.boot(KEEP_ONE)
    zone.back_up()
    zone.admin("image.chmod", FIRST, *TO_GROUP), zone.admin("vm.chown", 0, BOB.uid, -1)
    zone.back_up()
    assert zone.backups() == [FIRST + 1]


@pytest.mark.parametrize(
    ("mode", "kept"), [("FULL", [[], []]), ("INCREMENT", [[0, 1]])], ids=["full", "increment"]
)
def test_the_right_to_manage_a_vm_does_not_reach_its_backups(zone, mode, kept):
    zone.boot(f"BACKUP_CONFIG=[MODE={mode}]")
    zone.back_up()
    zone.admin("vm.chmod", 0, *TO_GROUP)
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} MODE={mode} KEEP_LAST=1")
    zone(BOB, "one.backupjob.backup", zone(BOB, "one.backupjob.allocate", job))
    zone.visit(), zone.finish()
    assert zone.chains() == kept


@pytest.mark.parametrize("way", ["schedule", "deleted job"])
def test_a_backup_keeps_the_rights_of_who_has_asked_for_it(zone, way):
    zone.boot(KEEP_ONE)
    zone.back_up()
    zone.admin("vm.chmod", 0, *TO_GROUP)
    if way == "schedule":
        zone(
            BOB, "one.vm.schedadd", 0, text(f"SCHED_ACTION=[ACTION=backup, ARGS={VAULT}, TIME=+0]")
        )
        zone.decide(due_actions.run_due, METHODS, 0)
        zone.visit()
    else:
        job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} KEEP_LAST=1")
        zone(BOB, "one.backupjob.backup", zone(BOB, "one.backupjob.allocate", job))
        zone.visit(), zone(BOB, "one.backupjob.delete", 0)
    zone.finish()
    assert zone.backups() == [FIRST, FIRST + 1]
    assert "which alice or bob may not delete" in zone.admin("vm.log", 0)
    assert zone.rows("SELECT * FROM backup_requesters") == []


def test_a_locked_chain_is_not_merged(zone):
    zone.boot(INCREMENTAL)
    zone.configure("KEEP_LAST=1"), zone.back_up()
    zone(ALICE, "one.image.lock", FIRST, 2, False)
    zone.back_up()
    assert zone.chains() == [[0, 1]]
