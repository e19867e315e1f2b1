"""KEEP_LAST trims its own series, as far as its users may delete."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.resources.backups.chains.stored import Stored
from oned.resources.vms.methods import due_actions
from tests.oned.resources.support.backup_zone import INCREMENTAL, RESTIC, VAULT, Backups, text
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


def run(zone, caller=ALICE, job=0):
    zone(caller, "one.backupjob.backup", job)
    zone.visit(), zone.finish()


def test_the_job_of_a_token_leaves_the_backups_in_other_groups(zone):
    zone.boot()
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} KEEP_LAST=1")
    zone(replace(ALICE, restricted=True), "one.backupjob.allocate", job)
    run(zone)
    zone.admin("image.chown", FIRST, -1, zone.admin("group.allocate", "other"))
    run(zone)
    assert zone.backups() == [FIRST, FIRST + 1]


@pytest.mark.parametrize(
    ("mode", "kept"), [("FULL", [[], []]), ("INCREMENT", [[0, 1]])], ids=["full", "increment"]
)
def test_the_right_to_manage_a_vm_does_not_reach_its_backups(zone, mode, kept):
    zone.boot()
    zone.admin("vm.chmod", 0, *TO_GROUP)
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} MODE={mode} KEEP_LAST=1")
    zone(BOB, "one.backupjob.allocate", job)
    run(zone, BOB), run(zone, BOB)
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
    assert ("which alice or bob may not delete" in zone.admin("vm.log", 0)) == (way == "schedule")
    assert zone.rows("SELECT * FROM backup_requesters") == []


def test_each_datastore_counts_alone(zone):
    zone.boot("BACKUP_CONFIG=[KEEP_LAST=2]")
    far = zone.admin("datastore.allocate", text(RESTIC.replace("NAME=vault", "NAME=far")), -1)
    zone.back_up(datastore=far)
    for _ in range(3):
        zone.back_up()
    assert zone.shown("BACKUPS/BACKUP_IDS/ID") == [str(FIRST + it) for it in (0, 2, 3)]


def test_a_job_and_its_vm_each_trim_only_their_own_backups(zone):
    zone.boot(KEEP_ONE)
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} KEEP_LAST=2")
    zone(ALICE, "one.backupjob.allocate", job)
    zone.back_up(), run(zone), run(zone), run(zone)
    assert zone.backups() == [FIRST, FIRST + 2, FIRST + 3]
    zone(ALICE, "one.backupjob.delete", 0)
    zone.back_up()
    assert zone.backups() == [FIRST + 2, FIRST + 3, FIRST + 4]


@pytest.mark.parametrize("loss", ["left out", "replaced"])
def test_the_only_backup_of_a_disk_stays(zone, loss):
    zone.boot(KEEP_ONE, "DISK=[IMAGE=linux, DEV_PREFIX=vd] DISK=[TYPE=fs, SIZE=1, DEV_PREFIX=vd]")
    zone.back_up(), zone.back_up()
    if loss == "left out":
        zone.configure("DISK_IDS=0")
    else:
        zone.admin("vm.detach", 0, 1), zone.finish()
        zone.admin("vm.attach", 0, text("DISK=[TYPE=fs, SIZE=1, DEV_PREFIX=vd]")), zone.finish()
    zone.back_up(), zone.back_up()
    assert zone.backups() == [FIRST + 1, FIRST + 3]


def test_an_old_chain_shrinks_as_the_new_one_grows(zone):
    zone.boot("BACKUP_CONFIG=[MODE=INCREMENT, KEEP_LAST=3]")
    for _ in range(4):
        zone.back_up()
    zone.admin("vm.diskresize", 0, 0, "300"), zone.finish()
    for chains in ([[2, 3], [0]], [[3], [0, 1]], [[0, 1, 2]]):
        zone.back_up()
        assert zone.chains() == chains
    last = [it["label"] for it in zone.works if it["action"] == "capture"][3]
    merges = [it["label"] for it in zone.works if it["action"] == "merge-backups"]
    assert len(set(merges)) == 3
    assert {Stored(None, label, "").merged_by for label in merges} == {last}


def test_a_locked_chain_is_not_merged(zone):
    zone.boot(INCREMENTAL)
    zone.configure("KEEP_LAST=1"), zone.back_up()
    zone(ALICE, "one.image.lock", FIRST, 2, False)
    zone.back_up()
    assert zone.chains() == [[0, 1]]
