"""Backup jobs, decided without a server."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.config.settings import BackupSettings
from oned.model.access.callers import Caller
from oned.model.calls.failures import Failure
from oned.model.tables import levels
from oned.resources.backups.job_runs import members, schedules
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.backups import moves
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.methods import due_actions
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES
from tests.oned.resources.support.backup_zone import VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, decided

HOUR = 3600


class Jobs(Backups):
    def job(self, vms, more="", caller=ALICE):
        given = f'NAME="job {vms}" BACKUP_VMS="{vms}" DATASTORE_ID={VAULT} {more}'
        return self(caller, "one.backupjob.allocate", text(given))

    def do(self, verb, *arguments):
        return self(ALICE, f"one.backupjob.{verb}", *arguments)

    def tenant(self, name):
        uid = self.admin("user.allocate", name, "a-secret", "", [1])
        return Caller(uid, 1, name, "users", frozenset({1}), umask=0o177)

    def give(self, user, *vms):
        for vm in vms:
            self.admin("vm.chown", vm, user.uid, -1)

    def queued(self):
        return [(each.vm, each.job) for each in BACKUPS.find(self)]

    def lists(self, oid=0):
        names = ("UPDATED", "OUTDATED", "BACKING_UP", "ERROR")
        found = {it: self.shown(f"{it}_VMS/ID", "backupjob", oid) for it in names}
        return {name: list(map(int, ids)) for name, ids in found.items() if ids}

    def advance(self):
        """Queue the next VMs of the jobs that cover all, as the leader does."""
        while due := members.FOR_ALL.find(self, has_room=1):
            self.decide(members.advance, due[0].job)

    def rounds(self):
        """Return the VMs that start together, until none waits."""
        started = []
        while vms := self.advance() or self.visit():
            started.append(vms)
            self.finish()
        return started


@pytest.fixture
def zone():
    with closing(Jobs()) as made:
        for _ in range(4):
            made.fill(made.boot)
        yield made


def test_a_job_backs_up_its_vms_in_turn_with_its_settings(zone):
    zone.job("2,0", "MODE=increment KEEP_LAST=2")
    assert zone.shown("PRIORITY|TEMPLATE/*", "backupjob") == [
        *("50", "2,0", str(VAULT), "SEQUENTIAL", "2", "INCREMENT")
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


def test_a_job_does_not_run_after_the_end_of_its_series(zone):
    zone.job("0", f"SCHED_ACTION=[TIME=+0, REPEAT=3, DAYS=1, END_TYPE=2, END_VALUE={zone.now + 9}]")
    zone.now += HOUR
    zone.decide(schedules.run_due, 0)
    assert (zone.queued(), zone.decide(due_actions.pending, 0, JOB_SCHEDULES)) == ([], [])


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


def test_absent_and_foreign_vms_take_no_place_in_the_queue(zone):
    carol, greedy = zone.tenant("carol"), zone.job("4,5,0")
    zone.give(carol, zone.boot())
    zone.do("backup", greedy)
    assert (zone.queued(), zone.lists()) == ([(0, greedy)], {"OUTDATED": [0], "ERROR": [4, 5]})
    zone(carol, "one.backupjob.backup", own := zone.job("4", caller=carol))
    zone.do("retry", greedy)
    zone.rounds()
    assert zone.lists(own) == {"UPDATED": [4]}


def test_a_vm_of_the_group_may_be_backed_up(zone):
    zone.job("4")
    zone.give(zone.tenant("carol"), zone.boot())
    zone.admin("vm.chmod", 4, 0, 0, 0, 0, 1, 0, 0, 0, 0)
    zone.do("backup", 0), zone.rounds()
    assert zone.lists() == {"UPDATED": [4]}


def test_a_vm_that_was_given_away_shows_the_refusal_and_may_join_another_job(zone):
    zone.job("0")
    zone.give(carol := zone.tenant("carol"), 0)
    zone.do("backup", 0), zone.rounds()
    assert "MANAGE VM [0]" in zone.shown("USER_TEMPLATE/ERROR", "vm", 0)[0]
    zone.job("0", caller=carol)
    zone.do("backup", 0)
    assert (zone.queued(), zone.lists()) == ([], {"ERROR": [0]})
    zone.do("delete", 0)
    assert zone.shown(".//BACKUP_JOB_ID", "vm", 0) == ["1"]


def test_the_job_of_a_disabled_user_shows_why_it_does_not_run(zone):
    zone.job("0", "SCHED_ACTION=[TIME=+0]")
    zone.admin("user.enable", ALICE.uid, False)
    zone.decide(schedules.run_due, 0), zone.rounds()
    assert "disabled" in zone.shown("TEMPLATE/ERROR", "backupjob")[0]
    assert "disabled" in zone.shown("USER_TEMPLATE/ERROR", "vm", 0)[0]


@pytest.mark.parametrize(
    ("most", "priority", "rounds"),
    [
        (1, 50, [[0], [3], [1], [2]]),
        (2, 50, [[0, 3], [1, 2]]),
        (1, 99, [[0], [1], [2], [3]]),
    ],
)
def test_users_take_turns_unless_an_administrator_raises_a_priority(zone, most, priority, rounds):
    zone.config = replace(zone.config, backups=BackupSettings(most, 0))
    zone.give(carol := zone.tenant("carol"), 3)
    zone.admin("backupjob.priority", zone.job("0,1,2", "EXECUTION=PARALLEL"), priority)
    zone.do("backup", 0)
    zone(carol, "one.backupjob.backup", zone.job("3", "PRIORITY=1", carol))
    assert zone.rounds() == rounds


def test_choosing_the_next_backup_parses_no_vm_that_waits(zone, monkeypatch):
    zone.do("backup", zone.job("0,1,2,3", "EXECUTION=PARALLEL"))
    assert zone.visit() == [0, 1]
    monkeypatch.setattr(Vm, "parse", None)
    assert zone.visit() == []


def test_a_run_without_usable_vms_is_one_log_entry(zone):
    zone.job("0", f"X={'x' * 200_000}")
    zone.do("update", 0, text(f'BACKUP_VMS="{",".join(map(str, range(9, 1033)))}"'), 1)
    zone.do("backup", 0)
    assert (zone.queued(), len(zone.lists()["ERROR"])) == ([], 1024)


def test_a_job_has_a_size_limit(zone):
    with pytest.raises(Failure, match="256 KiB at most"):
        zone.job("0", f"X={'x' * 300_000}")
    zone.job("0", f"X={'x' * 200_000}")
    with pytest.raises(Failure, match="256 KiB at most"):
        zone.do("update", 0, text(f"Y={'y' * 100_000}"), 1)


def test_vms_join_and_leave_a_large_job_in_several_entries(zone, monkeypatch):
    def jobs():
        return [Vm.load(zone, oid).backups.job for oid in range(4)]

    monkeypatch.setattr(moves, "BATCH_VMS", 1)
    zone.job("0,1,2,3")
    assert jobs() == [0, -1, -1, -1]
    with pytest.raises(Failure, match="already in Backup Job 0"):
        zone.job("3")
    zone.decide(moves.advance)
    assert jobs() == [0, 0, -1, -1]
    zone.admin("vm.action", "terminate", 3), zone.finish()
    zone.do("backup", 0), zone.rounds()
    assert (zone.lists(), jobs()) == ({"UPDATED": [0, 1, 2]}, [0, 0, 0, -1])
    zone.do("delete", 0)
    zone.job("0,1")
    zone.decide(moves.advance), zone.decide(moves.advance)
    assert (jobs(), moves.MOVES.find(zone)) == ([1, 1, -1, -1], [])


def test_the_entry_of_a_job_has_a_few_of_its_large_vms(zone):
    for vm in range(4):
        zone.admin("vm.update", vm, text(f"X={'x' * 200_000}"), 1)
    _, changes = decided(zone, ALICE, "one.backupjob.allocate", text('NAME=j BACKUP_VMS="0,1,2,3"'))
    assert sum("vm_pool" in each.sql for each in changes) == 1


def test_a_job_overrides_only_what_it_sets_and_only_in_its_runs(zone):
    zone.configure("FS_FREEZE=AGENT, KEEP_LAST=10")
    own = zone.shown("BACKUPS/BACKUP_CONFIG/*")
    zone.do("backup", zone.job("0", "KEEP_LAST=2 DISK_IDS=7")), zone.rounds()
    zone.do("update", 0, text("FS_FREEZE=SUSPEND"), 1)
    zone.do("backup", 0), zone.rounds(), zone.back_up()
    captures = [it for it in zone.works if it["action"] == "capture"]
    assert [(it["freeze"], len(it["disks"])) for it in captures] == [
        *(("AGENT", 1), ("SUSPEND", 1), ("AGENT", 1))
    ]
    zone.do("delete", 0)
    assert zone.shown("BACKUPS/BACKUP_CONFIG/*") == own


def test_a_backup_on_demand_spares_the_chain_of_a_job(zone):
    zone.do("backup", zone.job("0", "MODE=INCREMENT")), zone.rounds()
    zone.configure("FS_FREEZE=AGENT"), zone.back_up()
    zone.do("backup", 0), zone.rounds()
    first, own, second = (it for it in zone.works if it["action"] == "capture")
    assert own["spared"] == second["parent"] == first["label"]
    assert zone.chains() == [[0, 1], []]


@pytest.mark.parametrize("is_job_first", [True, False])
def test_a_job_waits_for_a_backup_on_demand(zone, is_job_first):
    zone.job("0")
    calls = [("backupjob.backup", 0), ("vm.backup", 0, VAULT, False)]
    for call in calls if is_job_first else reversed(calls):
        zone.admin(*call)
    assert zone.lists() == {"OUTDATED": [0]}
    zone.finish(), zone.rounds()
    assert (zone.lists(), len(zone.backups())) == ({"UPDATED": [0]}, 2)


@pytest.mark.parametrize("verb", ["cancel", "delete"])
@pytest.mark.parametrize("vms", ["0,1", "ALL"])
def test_an_ended_run_leaves_no_backup_waiting(zone, vms, verb):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.do("backup", zone.job(vms)), zone.advance()
    zone.do(verb, 0), zone.finish()
    assert (zone.rounds(), len(zone.backups())) == ([], 1)


def test_locks_stop_no_backup(zone):
    zone.job("0")
    zone.admin("vm.lock", 0, 1, False), zone.do("lock", 0, 1, False)
    zone.do("backup", 0), zone.rounds(), zone.back_up()
    with pytest.raises(Failure, match="MANAGE VM"):
        zone(ALICE, "one.vm.schedadd", 0, text("SCHED_ACTION=[ACTION=terminate, TIME=+0]"))
    zone(ALICE, "one.vm.schedadd", 0, text(f"SCHED_ACTION=[ACTION=backup, ARGS={VAULT}, TIME=+0]"))
    zone.decide(due_actions.run_due, METHODS, 0), zone.rounds()
    assert len(zone.backups()) == 3


class TestAJobForAllVms:
    def test_it_covers_what_its_owner_may_manage_when_it_runs(self, zone):
        zone.job("all"), zone.job("1")
        later, foreign = zone.boot(), zone.boot(disks="", caller=ONEADMIN)
        zone.vm("", ALICE)  # It is never deployed.
        zone.give(zone.tenant("carol"), 2)
        zone.admin("vm.chmod", 2, 1, 1, 0, 1, 0, 0, 0, 0, 0)
        zone.do("backup", 1), zone.do("backup", 0), zone.rounds()
        assert (zone.lists(0), zone.lists(1)) == ({"UPDATED": [0, 1, 3, later]}, {"UPDATED": [1]})
        assert zone.shown("BACKUPS/*/*", "vm", foreign) == []
        assert not BackupJob.load(zone, 0).is_running

    def test_it_queues_a_few_at_a_time(self, zone, monkeypatch):
        monkeypatch.setattr(members, "WINDOW", 1)
        zone.do("backup", zone.job("ALL"))
        with pytest.raises(Failure, match="pending backups in progress"):
            zone.do("backup", 0)
        zone.advance()
        assert zone.queued() == [(0, 0)]
        assert zone.rounds() == [[0], [1], [2], [3]]

    def test_it_shows_and_retries_failures_but_forgets_ended_vms(self, zone):
        zone.do("backup", zone.job("ALL")), zone.advance()
        zone.admin("vm.action", "suspend", 1), zone.admin("vm.action", "terminate", 2)
        zone.finish(), zone.rounds()
        assert zone.lists() == {"UPDATED": [0, 3], "ERROR": [1]}
        zone.admin("vm.action", "resume", 1), zone.finish()
        zone.do("retry", 0), zone.rounds()
        assert zone.lists() == {"UPDATED": [0, 1, 3]}

    def test_it_says_that_its_owner_is_disabled(self, zone):
        zone.job("ALL", "SCHED_ACTION=[TIME=+0]")
        zone.admin("user.enable", ALICE.uid, False)
        zone.decide(schedules.run_due, 0)
        assert zone.rounds() == []
        assert "disabled" in zone.shown("TEMPLATE/ERROR", "backupjob")[0]


class TestATokenForOneGroup:
    token = replace(ALICE, restricted=True)

    @pytest.fixture
    def other(self, zone):
        zone.admin("user.addgroup", ALICE.uid, gid := zone.admin("group.allocate", "other"))
        return gid

    def test_its_job_stays_limited_until_a_full_session_changes_it(self, zone, other):
        zone.job("0,4", "SCHED_ACTION=[TIME=+0]", self.token)
        zone.admin("vm.chown", zone.boot(), -1, other)
        zone.decide(schedules.run_due, 0), zone.rounds()
        assert zone.lists() == {"UPDATED": [0], "ERROR": [4]}
        zone.do("update", 0, text("KEEP_LAST=1"), 1)
        zone.do("retry", 0), zone.rounds()
        assert zone.lists() == {"UPDATED": [0, 4]}

    @pytest.mark.parametrize(
        "call", [("backup", 0), ("schedadd", 0, text("SCHED_ACTION=[TIME=+0]"))]
    )
    def test_it_gains_nothing_from_the_job_of_a_full_session(self, zone, other, call):
        zone.job("0,1")
        zone.admin("vm.chown", 1, -1, other)
        zone(self.token, f"one.backupjob.{call[0]}", *call[1:])
        zone.decide(schedules.run_due, 0), zone.rounds()
        assert zone.lists() == {"UPDATED": [0], "ERROR": [1]}

    def test_the_limit_ends_with_a_change_of_owner(self, zone):
        zone.job("0", caller=self.token)
        assert zone.shown("EGID", "backupjob") == ["1"]
        zone.admin("backupjob.chown", 0, 0, -1)
        assert zone.shown("EGID", "backupjob") == []


LOOKS_LIKE_SETTINGS = f'BACKUPS=[BACKUP_CONFIG=nightly] DESCRIPTION="{"x" * 200}"'


def test_a_users_vector_is_not_taken_for_the_backup_settings(zone):
    vm = zone.boot(LOOKS_LIKE_SETTINGS)
    job = zone.job(vm)
    with pytest.raises(Failure, match=f"already in Backup Job {job}"):
        zone.job(f"{vm},0")
    zone.do("delete", job)
    assert Vm.load(zone, vm).backups.job == -1
    zone.back_up(vm)
    assert len(zone.backups()) == 1


@pytest.fixture(params=["gone", "lists others"])
def stranded(zone, request):
    """VM 0, stored as a member of a job that does not have it."""
    job = zone.job("1") if request.param == "lists others" else 3
    with zone.draft() as draft:
        vm = draft.edit(Vm, 0)
        vm.backups = vm.backups.configured(BACKUP_JOB_ID=job)
    return zone


def test_a_stranded_vm_can_be_backed_up_alone(stranded):
    stranded.back_up(0)
    assert len(stranded.backups()) == 1
    assert Vm.load(stranded, 0).backups.job == -1


def test_a_stranded_vm_can_join_another_job(stranded):
    job = stranded.job("0")
    assert Vm.load(stranded, 0).backups.job == job


def test_a_job_backs_up_its_vm_that_names_a_deleted_job(zone):
    job = zone.job("0")
    with zone.draft() as draft:
        vm = draft.edit(Vm, 0)
        vm.backups = vm.backups.configured(BACKUP_JOB_ID=3)
    zone.do("backup", job)
    assert zone.rounds() == [[0]]
    assert zone.lists(job) == {"UPDATED": [0]}


def test_a_held_level_stores_nothing_new():
    zone = Jobs(level=levels.FLOOR)
    zone.boot()
    with pytest.raises(Failure, match="BACKUP_VMS = ALL"):
        zone.job("ALL")
    zone.do("backup", zone.job("0", "MODE=INCREMENT KEEP_LAST=1"))
    with pytest.raises(Failure, match="while that of a job waits"):
        zone.back_up()
    zone.rounds(), zone.do("backup", 0), zone.rounds(), zone.back_up()
    assert zone.chains() == [[1], []]
    assert not any("spared" in work for work in zone.works)
    for image in zone.backups():
        assert zone.shown("TEMPLATE/BACKUP_MADE_BY|TEMPLATE/BACKUP_LABEL", "image", image) == []
