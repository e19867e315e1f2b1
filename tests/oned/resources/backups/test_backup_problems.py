"""Backups that have stopped are a standing problem, for exactly as long as that lasts."""

from contextlib import closing

import pytest

from oned.fitness import problems
from oned.resources.problems import sources
from oned.resources.problems.affected import Affected, summarize
from oned.resources.vms.methods import due_actions
from tests.oned.resources.support.backup_zone import VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call

DAILY = "TIME=+60, REPEAT=3, DAYS=24, END_TYPE=0"
SCHEDULE = f'SCHED_ACTION=[ACTION=backup, ARGS="{VAULT}", {DAILY}]'


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        made.boot()
        yield made


def listed(zone):
    call, facts = new_call(zone, ONEADMIN), []
    for source in sources.ALL:
        bodies = dict(zone.rows(f"SELECT oid, body FROM {source.kind.table}"))
        for oid in source.narrow(call, list(bodies)):
            facts += source.read(call, bodies[oid])
    return [
        summarize(group).detail
        for name, group in sources.conclude(facts).items()
        if "backup" in name
    ]


def fail(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.answer("failed")
    zone.finish()


def test_the_schedule_of_a_disabled_account_is_listed_until_it_runs_again(zone):
    zone(ALICE, "one.vm.schedadd", 0, text(SCHEDULE))
    zone.admin("user.enable", ALICE.uid, False)
    zone.now += 3 * 86400
    zone.decide(due_actions.run_due, METHODS, 0)
    assert listed(zone) == ["VM 0 is not backed up: its scheduled backup is refused"]
    zone.admin("user.enable", ALICE.uid, True)
    zone.decide(due_actions.run_due, METHODS, 0)
    assert listed(zone) == []


def test_a_backup_that_waits_for_another_operation_is_no_problem(zone):
    zone(ALICE, "one.vm.schedadd", 0, text(SCHEDULE))
    zone.admin("vm.action", "poweroff", 0)
    zone.now += 60
    zone.decide(due_actions.run_due, METHODS, 0)
    assert zone.rows("SELECT vm FROM scheduled_actions WHERE message != ''") == [(0,)]
    assert listed(zone) == []


@pytest.mark.parametrize(
    "ending",
    [("vm.backup", 0, VAULT, False), ("vm.scheddelete", 0, 0), ("vm.action", "terminate", 0)],
)
def test_a_failure_outlasts_the_error_of_a_vm_that_has_a_schedule(zone, ending):
    zone(ALICE, "one.vm.schedadd", 0, text(SCHEDULE))
    fail(zone)
    zone.admin("vm.update", 0, text("A=b"), 0)
    assert listed(zone) == ["VM 0 is not backed up: its last backup failed"]
    zone.admin(*ending)
    zone.finish()
    assert listed(zone) == []
    assert bool(zone.rows("SELECT * FROM backup_failures")) == (ending[0] == "vm.scheddelete")


def test_manual_backups_count_from_the_second_failure(zone):
    fail(zone)
    assert listed(zone) == []
    fail(zone)
    assert listed(zone) == ["VM 0 is not backed up: its last 2 backups failed"]


def test_the_job_of_a_disabled_account_is_listed(zone):
    job = text(f"NAME=job BACKUP_VMS=0 DATASTORE_ID={VAULT} SCHED_ACTION=[{DAILY}]")
    zone(ALICE, "one.backupjob.allocate", job)
    zone.admin("user.enable", ALICE.uid, False)
    zone.admin("backupjob.backup", 0)
    zone.visit()
    assert listed(zone) == [
        "VM 0 is not backed up: its last backup failed",
        "Backup job 0 has failed for 1 VM",
    ]


def test_a_summary_is_short_and_quotes_no_cause():
    many = [Affected(problems.VM_BACKUPS, "vm", oid, "is late", "private") for oid in range(5000)]
    assert (
        summarize(many).detail
        == "VM 0 is late. Also affected: 1, 2, 3, 4, 5, 6, 7, 8 and 4,991 more"
    )
