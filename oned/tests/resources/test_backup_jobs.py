"""Backup jobs, decided without a server."""

from contextlib import closing
from dataclasses import replace

import pytest
from backup_zone import VAULT, Backups, text
from decisions import ALICE, ONEADMIN

from oned.config.settings import BackupSettings
from oned.model.calls.failures import Failure
from oned.resources.backupjob_runs import schedules
from oned.resources.backupjobs.model import BackupJob
from oned.resources.vms.backups.rows import BACKUPS

HOUR = 3600


class Jobs(Backups):
    def job(self, vms, more="", caller=ALICE):
        given = f'NAME="job {vms}" BACKUP_VMS="{vms}" DATASTORE_ID={VAULT} {more}'
        return self(caller, "one.backupjob.allocate", text(given))

    def do(self, verb, *arguments):
        return self(ALICE, f"one.backupjob.{verb}", *arguments)

    def lists(self, oid=0):
        names = ("UPDATED", "OUTDATED", "BACKING_UP", "ERROR")
        found = {it: self.shown(f"{it}_VMS/ID", "backupjob", oid) for it in names}
        return {name: list(map(int, ids)) for name, ids in found.items() if ids}

    def rounds(self):
        """Return the VMs that start together, until none waits."""
        started = []
        while vms := self.visit():
            started.append(vms)
            self.finish()
        return started


@pytest.fixture
def zone():
    with closing(Jobs()) as made:
        for _ in range(4):
            made.boot()
        yield made


def test_a_job_backs_up_its_vms_in_turn_with_its_settings(zone):
    zone.job("2,0", "MODE=increment KEEP_LAST=2")
    assert zone.shown("PRIORITY|TEMPLATE/*", "backupjob") == [
        *("50", "2,0", "NO", str(VAULT), "SEQUENTIAL", "NONE", "CBT", "2", "INCREMENT")
    ]
    zone.do("backup", 0)
    assert (zone.visit(), zone.lists()) == ([2], {"OUTDATED": [0], "BACKING_UP": [2]})
    with pytest.raises(Failure, match="pending backups in progress"):
        zone.do("backup", 0)
    zone.now += 60
    zone.finish(), zone.rounds()
    assert zone.lists() == {"UPDATED": [0, 2]}
    assert zone.shown("LAST_BACKUP_DURATION", "backupjob") == ["60"]
    for _ in range(2):
        zone.do("backup", 0)
        assert zone.rounds() == [[2], [0]]
    assert zone.chains(0) == zone.chains(2) == [[1, 2]]


@pytest.mark.parametrize(
    ("limits", "rounds"),
    [((5, 2), [[0, 1], [2, 3]]), ((3, 0), [[0, 1, 2], [3]]), ((0, 0), [[0, 1, 2, 3]])],
)
def test_parallel_backups_stay_within_the_limits(zone, limits, rounds):
    zone.config = replace(zone.config, backups=BackupSettings(*limits))
    zone.do("backup", zone.job("0,1,2,3", "EXECUTION=PARALLEL"))
    assert zone.rounds() == rounds


def test_a_lower_priority_waits(zone):
    low, high = zone.job("0,1"), zone.job("2,3")
    zone.do("priority", low, 49)
    zone.do("backup", low), zone.do("backup", high)
    assert zone.rounds() == [[2], [3, 0], [1]]


def test_a_vm_that_is_busy_waits_and_does_not_hold_up_the_others(zone):
    zone.admin("vm.action", "poweroff", 0)
    zone.do("backup", zone.job("0,1"))
    assert zone.rounds() == [[1], [0]]


def test_failures_are_listed_and_retried(zone):
    zone.job("0,1,2,3,9")
    zone.admin("vm.action", "suspend", 1), zone.admin("vm.action", "terminate", 2)
    zone.finish()
    zone.do("backup", 0)
    zone.visit(), zone.answer("failed"), zone.finish(), zone.rounds()
    assert zone.lists() == {"UPDATED": [3], "ERROR": [0, 1, 9]}
    assert zone.shown("TEMPLATE/BACKUP_VMS", "backupjob") == ["0,1,3,9"]
    assert "wrong state SUSPENDED" in zone.shown("USER_TEMPLATE/ERROR", "vm", 1)[0]
    zone.do("retry", 0)
    zone.rounds()
    assert zone.lists() == {"UPDATED": [0, 3], "ERROR": [1, 9]}


def test_a_terminated_vm_leaves_its_job_at_once(zone):
    zone.do("backup", zone.job("0,1,2"))
    zone.admin("vm.action", "terminate", 1), zone.finish()
    assert zone.shown("TEMPLATE/BACKUP_VMS", "backupjob") == ["0,2"]
    assert (zone.rounds(), zone.lists()) == ([[0], [2]], {"UPDATED": [0, 2]})


def test_cancel_ends_the_backups_that_wait_or_run(zone):
    zone.do("backup", zone.job("0,1,2", "EXECUTION=PARALLEL"))
    zone.visit(), zone.answer()
    zone.do("cancel", 0)
    assert (zone.lists(), BACKUPS.find(zone)) == ({}, [])
    assert sorted(zone.finish()) == ["discard-backup", "discard-capture", "inspect"]
    assert [zone.shown("LCM_STATE", "vm", it) for it in range(3)] == [["3"]] * 3
    assert (zone.backups(), zone.charged()) == ([], (0, 0))


def test_a_vm_is_in_one_job_until_it_is_taken_out(zone):
    zone.job("0,1")
    with pytest.raises(Failure, match="already in Backup Job 0"):
        zone.job("1,2")
    with pytest.raises(Failure, match="part of Backup Job ID 0"):
        zone.back_up(1)
    zone.do("backup", 0), zone.visit()
    zone.do("update", 0, text('BACKUP_VMS="0,2"'), 1)
    zone.do("rename", 0, "nightly")
    assert [zone.shown(".//BACKUP_JOB_ID", "vm", it) for it in range(3)] == [["0"], [], ["0"]]
    zone.do("delete", 0)
    assert (zone.finish(), zone.rounds()) == (["capture", "store-backup"], [])
    assert [zone.shown(".//BACKUP_JOB_ID", "vm", it) for it in range(3)] == [[], [], []]


def test_a_job_reaches_only_what_its_owner_may_manage(zone):
    zone.job("4,0")
    assert zone.boot(disks="", caller=ONEADMIN) == 4
    with pytest.raises(Failure, match=r"MANAGE VM \[4\]"):
        zone.job("4")
    zone.do("backup", 0)
    zone.rounds()
    assert zone.lists() == {"UPDATED": [0], "ERROR": [4]}
    assert zone.shown("BACKUPS/*/*|USER_TEMPLATE/ERROR", "vm", 4) == []


def test_a_schedule_runs_once_for_each_time(zone):
    hourly = f"SCHED_ACTION=[TIME={zone.now + 5}, REPEAT=3, DAYS=1]"
    zone.job("0", hourly)
    zone.decide(schedules.run_due, 0)
    assert zone.rounds() == []
    zone.now += 5
    zone.decide(schedules.run_due, 0)
    zone.now += HOUR
    zone.decide(schedules.run_due, 0)
    assert "has not ended" in zone.shown("TEMPLATE/SCHED_ACTION/MESSAGE", "backupjob")[0]
    for _ in range(3):
        zone.rounds()
        zone.decide(schedules.run_due, 0)
    assert len(zone.chains()) == 2
    assert zone.do("schedadd", 0, text("SCHED_ACTION=[TIME=+60]")) == 1
    zone.do("schedupdate", 0, 0, text("SCHED_ACTION=[DAYS=5]"))
    assert zone.do("scheddelete", 0, 1) == 1
    path = "SCHED_ACTIONS/ID|TEMPLATE/SCHED_ACTION/*[self::TYPE or self::ACTION or self::DAYS]"
    assert zone.shown(path, "backupjob") == ["0", "BACKUPJOB", "backup", "5"]
    zone.do("delete", 0)
    assert not zone.rows("SELECT * FROM backupjob_schedules")


def test_a_job_that_an_import_kept_read_only_does_not_run(zone):
    zone.job("0", f"SCHED_ACTION=[TIME={zone.now + 5}]")
    with zone.draft() as draft:
        draft.update(draft.call.load(BackupJob, 0)).make_read_only("Its datastore is unknown.")
    zone.now += 5
    zone.decide(schedules.run_due, 0)
    assert zone.rounds() == []
    with pytest.raises(Failure, match="Its datastore is unknown"):
        zone.do("backup", 0)


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (("allocate", text("NAME=a PRIORITY=51")), "needs oneadmin"),
        (("allocate", text("NAME=a MODE=daily")), "MODE must be one of"),
        (("allocate", text("NAME=a DATASTORE_ID=1")), "type BACKUP"),
        (("allocate", text("NAME=a SCHED_ACTION=[ACTION=reboot, TIME=1]")), "always backup"),
        (("update", 0, text("PRIORITY=51"), 1), "needs oneadmin"),
        (("update", 0, text("BACKUP_VMS=web"), 1), "each item is an integer"),
        (("update", 0, text("SCHED_ACTION=[TIME=1]"), 1), "use one.backupjob.schedadd"),
        (("priority", 0, 50), "ADMIN BACKUPJOB"),
        (("priority", 0, -1), "Wrong priority value"),
        (("scheddelete", 0, 0), "doesn't exist"),
    ],
)
def test_a_wrong_call_is_refused(zone, call, reason):
    zone.job("0")
    with pytest.raises(Failure, match=reason):
        zone.do(*call)


def test_a_job_without_datastore_or_vms_takes_the_calls_of_the_go_client(zone):
    job = zone.admin("backupjob.allocate", text('NAME=go BACKUP_VMS="7,8,9"'))
    zone.admin("backupjob.update", job, text('BACKUP_VMS="7,8,9,10"'), 1)
    assert zone.shown("TEMPLATE/BACKUP_VMS", "backupjob") == ["7,8,9,10"]
    for verb in ("backup", "cancel", "retry"):
        assert zone.admin(f"backupjob.{verb}", job) == job
    zone.admin("backupjob.chown", job, 1, 1)
    action = zone.admin(
        "backupjob.schedadd", job, text("SCHED_ACTION=[REPEAT=3,DAYS=1,TIME=1695478500]")
    )
    zone.admin("backupjob.schedupdate", job, action, text("SCHED_ACTION=[DAYS=5]"))
    assert zone.shown("TEMPLATE/SCHED_ACTION/DAYS", "backupjob") == ["5"]
    zone.admin("backupjob.scheddelete", job, action)
    assert zone.shown("TEMPLATE/SCHED_ACTION", "backupjob") == []
