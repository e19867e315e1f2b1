"""Scheduled actions run once, at their times, and with their user's rights."""

import re
from dataclasses import replace
from datetime import datetime

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.vms.attributes.schedules import ACTIONS_MAX, SCHEMA, SNAPSHOT_ACTIONS
from oned.resources.vms.methods import actions, due_actions
from oned.resources.vms.schedules import reading, recurrence, repair
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, Repeat, ScheduledAction
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.life_cycle import SMALL, Cloud

NOW, HOUR = 1_700_000_000, 3600
HOURLY = "ACTION=reboot, TIME=+0, REPEAT=3, DAYS=1"
parse = TemplateArgument.parse


class Zone(Cloud):
    def add(self, items, caller=ALICE):
        return self.known(caller, "one.vm.schedadd", 0, parse(f"SCHED_ACTION=[{items}]"))

    def change(self, items):
        self.known(ALICE, "one.vm.schedupdate", 0, 0, parse(f"SCHED_ACTION=[{items}]"))

    def tick(self, seconds=0, oid=0):
        """Run what is due so long after the VM's creation; return whether anything changed."""
        call = new_call(self.known, ONEADMIN)
        call.now += seconds
        due_actions.run_due(call, METHODS, oid)
        self.known.write(call.changes)
        return bool(call.changes)

    def power_off(self):
        self.act("poweroff")
        self.answer("shutdown", running=False)

    def error(self):
        return self.vm().template.get("ERROR")

    def shown(self, item, oid=0):
        return [
            it.text
            for it in self.xml("vm.info", oid, False).iterfind(f"TEMPLATE/SCHED_ACTION/{item}")
        ]


@pytest.fixture
def zone(known):
    made = Zone(known)
    known.fill(made.start)
    return made


def test_an_action_runs_once_as_its_user(zone):
    assert zone.add("ACTION=poweroff, TIME=+60") == 0
    assert not zone.tick(59)
    assert zone.tick(500)
    zone.answer("shutdown", running=False)
    assert (zone.shown("DONE"), zone.vm().record.uid) == ([str(NOW + 500)], ALICE.uid)
    assert not zone.tick(501)


@pytest.mark.parametrize(
    "end", ["END_TYPE=1, END_VALUE=3", f"END_TYPE=2, END_VALUE={NOW + 2 * HOUR}"]
)
def test_a_series_ends(zone, end):
    zone.add(f"{HOURLY}, {end}")
    assert [zone.tick(hour * HOUR + 5) for hour in range(5)] == [True] * 3 + [False] * 2


@pytest.mark.parametrize(
    ("items", "state"),
    [
        ("ACTION=stop", State.SAVE_STOP),
        ("ACTION=undeploy-hard", State.SHUTDOWN_UNDEPLOY),
        ("ACTION=snapshot-create, ARGS=daily", State.HOTPLUG_SNAPSHOT),
        ('ACTION=disk-snapshot-create, ARGS="0,daily"', State.DISK_SNAPSHOT),
    ],
)
def test_an_action_begins_its_operation(known, items, state):
    zone = Zone(known)
    known(ALICE, "one.image.allocate", parse("NAME=a TYPE=DATABLOCK SIZE=9 FORMAT=qcow2"), 1, False)
    zone.answer("create", kind="IMAGE", format="qcow2", size_mb=9)
    zone.start(f"{SMALL} DISK=[IMAGE_ID=0] SCHED_ACTION=[{items}, TIME=+0]")
    zone.tick()
    assert (zone.shown("MESSAGE"), zone.vm().lifecycle_state) == ([None], state)


def test_missed_runs_are_made_up_once_and_leave_the_latest_state(zone):
    zone.add("ACTION=poweroff, TIME=+0, REPEAT=3, DAYS=24")
    zone.add(f"ACTION=resume, TIME=+{12 * HOUR}, REPEAT=3, DAYS=24")
    assert [zone.tick(49 * HOUR) for _ in range(3)] == [True, True, False]
    assert zone.vm().lifecycle_state is State.SHUTDOWN_POWEROFF
    assert zone.shown("TIME") == [str(NOW + 72 * HOUR), str(NOW + 60 * HOUR)]


def test_a_refused_action_is_retried_and_blocks_no_other(zone):
    zone.add("ACTION=terminate, TIME=+0"), zone.add("ACTION=reboot, TIME=+10", ONEADMIN)
    zone.admin("user.enable", ALICE.uid, False)
    assert [zone.tick(1), zone.tick(2), zone.tick(10)] == [True, False, True]
    zone.answer("reboot", running=True)
    assert "scheduled action 0 (terminate) is refused" in zone.error()
    zone.admin("user.enable", ALICE.uid, True)
    zone.tick(11), zone.tick(11)
    assert zone.vm().lifecycle_state is State.SHUTDOWN
    assert (zone.shown("MESSAGE"), zone.error()) == ([None, None], "")


@pytest.mark.parametrize(
    "revocation",
    [
        ("vm.chmod", 0, 1, 0, 0, 0, 0, 0, 0, 0, 0),
        ("user.enable", 2, False),
        ("vm.lock", 0, 1, False),
        ("user.update", 2, parse("VM_ADMIN_OPERATIONS=terminate"), 1),
    ],
)
def test_rights_are_checked_when_it_runs_and_a_refusal_is_an_error(zone, revocation):
    zone.add("ACTION=terminate, TIME=+0")
    zone.admin(*revocation)
    assert [zone.tick(), zone.tick()] == [True, False]
    assert zone.vm().lifecycle_state is State.RUNNING
    assert "User [2]" in zone.shown("MESSAGE")[0]
    assert "User [2]" in zone.error()


def test_a_refusal_neither_replaces_nor_deletes_another_error(zone):
    zone.admin("vm.update", 0, parse('ERROR="disk full"'), 1)
    zone.add("ACTION=snapshot-delete, ARGS=7, TIME=+0")
    zone.tick()
    assert re.fullmatch(r"disk full \| .*SCHED_ACTION: scheduled action 0 .*", zone.error())
    zone.admin("vm.scheddelete", 0, 0)
    zone.tick()
    assert zone.error() == "disk full"


def test_a_busy_vm_is_no_error(zone):
    zone.act("poweroff")
    zone.add("ACTION=resume, TIME=+0")
    zone.tick()
    assert ("SHUTDOWN_POWEROFF" in zone.shown("MESSAGE")[0], zone.error()) == (True, "")


def test_the_owners_actions_follow_the_vm(zone):
    zone.add("ACTION=reboot, TIME=+0", replace(ALICE, restricted=True))
    zone.add("ACTION=poweroff, TIME=+9", ONEADMIN)
    carol = zone.admin(
        "user.allocate", "carol", "a-secret", "", [zone.admin("group.allocate", "c")]
    )
    zone.admin("vm.chown", 0, carol, -1)
    zone.admin("user.enable", ALICE.uid, False)
    assert [(it.uid, it.egid) for it in SCHEDULES.find(zone.known)] == [(OWNER, -1), (0, -1)]
    zone.tick()
    assert zone.shown("DONE") == [str(NOW), "-1"]


def test_an_administrators_actions_keep_their_rights_when_the_vm_is_handed_over(zone):
    zone.admin("vm.chown", 0, 0, -1)
    zone.add("ACTION=terminate, TIME=+0", ONEADMIN)
    zone.admin("user.update", 2, parse("VM_ADMIN_OPERATIONS=terminate"), 1)
    zone.admin("vm.chown", 0, ALICE.uid, -1)
    zone.tick()
    assert zone.vm().lifecycle_state is State.SHUTDOWN


@pytest.mark.parametrize("action", ["poweroff", "suspend", "stop", "reboot-hard", "hold"])
def test_an_action_for_a_running_guest_is_done_if_none_runs(zone, action):
    zone.power_off()
    zone.add(f"ACTION={action}, TIME=+0")
    zone.tick()
    assert (zone.shown("DONE"), zone.error()) == ([str(NOW)], "")
    zone.act("resume"), zone.answer("boot", running=True)
    assert not zone.tick(1)


def test_a_refused_poweroff_lapses_when_a_later_resume_is_due(zone):
    zone.add("ACTION=poweroff, TIME=+0, REPEAT=3, DAYS=24, END_TYPE=1, END_VALUE=2")
    zone.add(f"ACTION=resume, TIME=+{12 * HOUR}")
    zone.admin("vm.lock", 0, 1, False)
    zone.tick(), zone.tick(12 * HOUR)
    zone.admin("vm.unlock", 0)
    assert [zone.tick(13 * HOUR) for _ in range(3)] == [True, True, False]
    assert (zone.vm().lifecycle_state, zone.error()) == (State.RUNNING, "")
    assert [zone.shown(it)[0] for it in ("TIME", "END_VALUE")] == [str(NOW + 24 * HOUR), "2"]


def test_a_refused_run_lapses_when_a_user_stops_or_starts_the_vm(zone):
    zone.add("ACTION=suspend, TIME=+0"), zone.add("ACTION=terminate, TIME=+0")
    zone.admin("user.enable", ALICE.uid, False)
    zone.tick()
    zone.admin("vm.action", "poweroff", 0)
    assert [it.action for it in SCHEDULES.find(zone.known) if it.is_pending] == ["terminate"]


def test_nobody_gains_rights_through_a_schedule(zone):
    zone.admin("user.update", 2, parse("VM_ADMIN_OPERATIONS=terminate"), 1)
    zone.add("ACTION=terminate, TIME=+99", ONEADMIN)
    with pytest.raises(Failure, match="ADMIN VM"):
        zone.change("TIME=+0")
    with pytest.raises(Failure, match="ADMIN VM"):
        zone.create(f"{SMALL} SCHED_ACTION=[ACTION=terminate-hard, TIME=+0]")
    zone.change("ACTION=reboot")
    assert SCHEDULES.get(zone.known, 0, 0).uid == ALICE.uid


def test_a_session_limited_to_a_group_stays_limited(zone):
    zone.add("ACTION=reboot, TIME=+0", replace(ALICE, restricted=True))
    zone.admin("vm.chown", 0, -1, 0)
    zone.tick()
    assert "Not authorized" in zone.shown("MESSAGE")[0]


def test_a_templates_actions_follow_the_owner_and_end_with_the_vm(zone):
    text = f"NAME=t {SMALL} SCHED_ACTION=[ACTION=terminate, TIME=+5] SCHED_ACTION=[{HOURLY}]"
    zone.known(ALICE, "one.template.allocate", parse(text))
    oid = zone.known(ALICE, "one.template.instantiate", 0, "", True, parse(""), False)
    assert zone.shown("TIME", oid) == [str(NOW + 5), str(NOW)]
    assert "SCHED_ACTION" not in zone.vm(oid).template
    zone.admin("vm.chown", oid, 0, 0)
    zone.tick(5, oid), zone.tick(5, oid)
    assert (zone.vm(oid).lifecycle_state, SCHEDULES.find(zone.known)) == (State.DONE, [])


def test_a_templates_action_keeps_the_group_of_the_token(zone):
    text = parse(f"{SMALL} SCHED_ACTION=[ACTION=terminate, TIME=+0]")
    oid = zone.known(replace(ALICE, restricted=True), "one.vm.allocate", text, True)
    zone.admin("vm.chown", oid, -1, 0)
    zone.tick(0, oid)
    assert "Not authorized" in zone.shown("MESSAGE", oid)[0]


def test_a_time_in_the_past_is_refused(zone):
    past = f"ACTION=terminate, TIME={NOW - 60}"
    with pytest.raises(Failure, match="has passed"):
        zone.add(past)
    with pytest.raises(Failure, match="has passed"):
        zone.create(f"{SMALL}SCHED_ACTION=[{past}]")
    zone.add("ACTION=terminate, TIME=+60")
    with pytest.raises(Failure, match="has passed"):
        zone.change(past)


def test_an_overdue_action_can_be_sent_again_but_not_become_another(zone):
    zone.add(items := f"ACTION=reboot, TIME={NOW}")
    zone.known.now += HOUR
    zone.change(items)
    with pytest.raises(Failure, match="has passed"):
        zone.change("ACTION=terminate")


def test_a_series_that_began_in_the_past_waits_for_its_next_run(zone):
    zone.add(f"ACTION=reboot, TIME={NOW - 100 * HOUR}, REPEAT=3, DAYS=24")
    assert not zone.tick()
    assert zone.shown("TIME") == [str(NOW + 20 * HOUR)]


def test_an_old_action_that_becomes_a_series_does_not_run_at_once(zone):
    zone.add("ACTION=reboot, TIME=+0")
    zone.tick()
    zone.known.now += 100 * HOUR
    zone.change("REPEAT=3, DAYS=24")
    assert zone.shown("TIME") == [str(NOW + 120 * HOUR)]


def test_relative_times_count_from_now(zone):
    zone.known.now += HOUR
    zone.add("ACTION=reboot, TIME=+7200, WARNING=+60")
    assert zone.shown("TIME") + zone.shown("WARNING") == [str(NOW + 3 * HOUR), str(NOW + 3660)]


@pytest.mark.parametrize(
    ("items", "hours"),
    [
        ("REPEAT=3, DAYS=24, END_TYPE=1, END_VALUE=2", [23, 47]),
        ("REPEAT=0, DAYS=4", [47]),  # NOW is a Tuesday
        (f"REPEAT=3, DAYS=1, END_TYPE=2, END_VALUE={NOW - HOUR}", []),
    ],
)
def test_a_new_vm_has_missed_no_run_of_its_templates_series(zone, items, hours):
    oid = zone.create(f"{SMALL} SCHED_ACTION=[ACTION=reboot, TIME={NOW - 241 * HOUR}, {items}]")
    zone.admin("vm.action", "hold", oid)
    assert [hour for hour in (0, 22, 23, 24, 47, 71) if zone.tick(hour * HOUR, oid)] == hours


def test_a_series_that_a_client_begins_now_runs_at_once(zone):
    oid = zone.create(f"{SMALL} SCHED_ACTION=[ACTION=reboot, TIME={NOW - 2}, REPEAT=3, DAYS=1]")
    assert zone.tick(0, oid)


@pytest.mark.parametrize("is_refused", [False, True])
def test_no_run_comes_after_the_end_of_its_series(zone, is_refused):
    zone.add(f"{HOURLY}, END_TYPE=2, END_VALUE={NOW + 2 * HOUR}")
    if is_refused:
        zone.admin("vm.lock", 0, 1, False), zone.tick(), zone.admin("vm.unlock", 0)
    assert [zone.tick(2 * HOUR + 60), zone.tick(9 * HOUR)] == [True, False]
    assert (zone.shown("DONE"), zone.error()) == (["-1"], "")


def test_other_days_apply_to_the_next_run(zone):
    zone.add("ACTION=reboot, TIME=+0, REPEAT=0, DAYS=2")
    zone.tick()
    zone.known.now += HOUR
    zone.change('DAYS="4,5"')
    assert zone.shown("TIME") == [str(NOW + 48 * HOUR)]


def test_a_run_that_fails_on_its_host_still_counts(zone):
    zone.add(f"{HOURLY}, END_TYPE=1, END_VALUE=2")
    zone.tick()
    zone.answer("reboot", "failed", message="no", running=True)
    assert (zone.tick(1), zone.shown("END_VALUE"), zone.error()[-10:]) == (
        False,
        ["1"],
        "REBOOT: no",
    )


def test_owners_can_be_kept_from_changing_actions(zone):
    zone.add(HOURLY, ONEADMIN)
    zone.admin("user.update", 2, parse("VM_ADMIN_OPERATIONS=sched-action"), 1)
    with pytest.raises(Failure, match="ADMIN VM"):
        zone.known(ALICE, "one.vm.scheddelete", 0, 0)


def test_a_call_adds_one_action(zone):
    with pytest.raises(Failure, match="More than one"):
        zone.add(f"{HOURLY}] SCHED_ACTION=[{HOURLY}")


def test_an_update_with_an_outdated_time_repeats_no_run(zone):
    zone.add(HOURLY)
    zone.tick(5)
    zone.change(f"TIME={NOW}, DAYS=2")
    assert [zone.tick(6), zone.tick(HOUR), zone.tick(2 * HOUR)] == [False, False, True]


@pytest.mark.parametrize(
    ("items", "message"),
    [
        ("TIME=1", "No ACTION"),
        ("ACTION=reboot", "No TIME"),
        ("ACTION=explode, TIME=1", "ACTION must be"),
        ("ACTION=backup, TIME=1, ARGS=vault", "must be datastore_id"),
        ("ACTION=reboot, TIME=tomorrow", "TIME must be"),
        ("ACTION=reboot, TIME=1, ARGS=x", "takes no ARGS"),
        ("ACTION=reboot, TIME=1, REPAET=1", "REPEAT"),
        ("ACTION=reboot, TIME=1, DAYS=1", "REPEAT is empty"),
        ("ACTION=reboot, TIME=1, REPEAT=0", "DAYS are empty"),
        ("ACTION=reboot, TIME=1, REPEAT=0, DAYS=7", "Days in a week"),
        ('ACTION=reboot, TIME=1, REPEAT=3, DAYS="1,2"', "one number"),
        (f"{HOURLY}, END_TYPE=1", "END_VALUE is empty"),
        (f"{HOURLY}, END_TYPE=2, END_VALUE=5", "before its first run"),
        ("ACTION=disk-snapshot-revert, TIME=1, ARGS=0", "disk_id,snapshot_id"),
    ],
)
def test_bad_input_is_refused(zone, items, message):
    with pytest.raises(Failure, match=message):
        zone.add(items)
    with pytest.raises(Failure, match=message):
        zone.create(f"{SMALL} SCHED_ACTION=[{items}]")


def test_an_update_of_the_vm_adds_no_action(zone):
    zone.admin("vm.update", 0, parse(f"SCHED_ACTION=[{HOURLY}]"), 1)
    shown = zone.known(ALICE, "one.vm.info", 0, False)
    assert "schedadd" in shown
    assert "SCHED_ACTION" not in shown[shown.index("<TEMPLATE>") : shown.index("</TEMPLATE>")]


def test_an_action_belongs_to_one_vm(zone):
    zone.add(HOURLY)
    with pytest.raises(Failure, match="doesn't exist"):
        zone.admin("vm.scheddelete", zone.create(), 0)
    zone.admin("vm.scheddelete", 0, 0)
    assert (zone.tick(), zone.vm().sched_actions) == (False, set())


def test_only_pending_actions_count_for_the_limit(zone):
    for _ in range(ACTIONS_MAX):
        zone.add("ACTION=reboot, TIME=+0")
    with pytest.raises(Failure, match="at most"):
        zone.add(HOURLY)
    zone.tick()
    zone.add(HOURLY)
    assert zone.vm().sched_actions == set(range(1, ACTIONS_MAX + 1))


@pytest.mark.parametrize("name", SCHEMA.fields["ACTION"].words)
def test_every_action_has_its_method(name):
    args = ",".join("1" for _ in SNAPSHOT_ACTIONS.get(name, ()))
    method, arguments = reading.api_call(ScheduledAction(0, 0, name, args))
    assert METHODS.get(method).bind(arguments) == arguments
    assert name in (*SNAPSHOT_ACTIONS, "backup", *actions.names())


@pytest.mark.parametrize(
    ("period", "days", "dates"),
    [
        (Repeat.WEEKLY, "0,5", "2027-12-29 2027-12-31 2028-01-02 2028-01-07"),
        (Repeat.WEEKLY, "6", "2028-01-01 2028-01-08"),
        (Repeat.MONTHLY, "30,31", "2028-01-30 2028-01-31 2028-02-29 2028-03-30"),
        (Repeat.YEARLY, "0,365", "2027-01-01 2027-12-31 2028-01-01 2028-12-31"),
    ],
)
def test_the_calendar(period, days, dates):
    times = [int(datetime.fromisoformat(f"{it}T23:30Z").timestamp()) for it in dates.split()]
    action = ScheduledAction(0, 0, time=times[0], period=period, days=days)
    assert [recurrence.following(action, time + HOUR) for time in times[:-1]] == times[1:]
    assert [recurrence.latest(action, time - 1) for time in times[1:]] == times[:-1]


def repair_actions(zone, seconds=0):
    call = new_call(zone.known, ONEADMIN)
    call.now += seconds
    suspects = zone.known.rows(repair.SUSPECTS.format(SCHEDULES.name), (call.now,))
    for (oid,) in suspects:
        repair.repair(call, SCHEDULES, oid)
    zone.known.write(call.changes)
    return bool(call.changes)


@pytest.mark.parametrize("end", ["", f", END_TYPE=2, END_VALUE={NOW + 48 * HOUR}"])
def test_a_series_that_a_wrong_clock_has_moved_or_ended_comes_back(zone, end):
    zone.add(f"ACTION=resume, TIME=+60, REPEAT=3, DAYS=24{end}")
    assert zone.tick(400 * 24 * HOUR)
    assert repair_actions(zone, 100)
    assert zone.shown("TIME") == [str(NOW + 60 + 24 * HOUR)]
    assert not repair_actions(zone, 200)
    assert zone.tick(60 + 24 * HOUR)


def test_a_distant_start_and_a_single_action_that_has_run_are_not_repaired(zone):
    zone.add("ACTION=resume, TIME=+60")
    zone.add(f"ACTION=resume, TIME=+{500 * 24 * HOUR}, REPEAT=3, DAYS=24")
    assert zone.tick(400 * 24 * HOUR)
    assert not repair_actions(zone)
    assert not zone.tick(100)
    zone.change("TIME=+120")
    assert zone.tick(120)
