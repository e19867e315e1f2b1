"""Imports scheduled actions. None runs before the zone is activated."""

from collections import defaultdict
from contextlib import suppress

from oned.base import own_time_zone, time_zones
from oned.importing import bodies
from oned.importing.findings import Severity
from oned.importing.workspace import Workspace
from oned.model.common import checks
from oned.resources.vms.attributes.schedules import SCHEMA
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import SCHEDULES, Repeat, ScheduledAction

type Actions = dict[tuple[str, int], list[ScheduledAction]]
"""Scheduled actions by the type and ID of their VM or backup job."""

_KIND = "SCHED_ACTION"
_NUMBERS = {
    **{name: name.upper() for name in ("time", "end_type", "end_value", "done", "warning")},
    "period": "REPEAT",
}


def read(space: Workspace) -> Actions:
    """Parse and count all scheduled actions, and return them by their parent's type and ID.

    OpenNebula repeats them by its machine's time zone, which the database does not name. They get
    that of this process, and a note says so.
    """
    by_parent = defaultdict(list)
    zone = time_zones.DEFAULT
    with suppress(ValueError):
        zone = own_time_zone.name()
    for oid, body in space.staging.rows("schedaction_pool"):
        space.counts[_KIND] += 1
        with space.reading(_KIND, oid):
            items = bodies.fields(bodies.parse(body, _KIND))
            action = ScheduledAction(
                int(items["PARENT_ID"]),
                oid,
                **{
                    name: items.get(name.upper(), "")
                    for name in ("action", "args", "days", "message")
                },  # type: ignore[arg-type]
                **{name: int(items[tag]) for name, tag in _NUMBERS.items() if items.get(tag)},  # type: ignore[arg-type]
            )
            by_parent[items["TYPE"], action.vm].append(action.in_zone(zone))
    if any(it.period != Repeat.NONE and it.is_pending for its in by_parent.values() for it in its):
        problem = f"Repeated actions keep their days and hours in the time zone {zone}"
        remedy = "If OpenNebula's machine has another, set TZ for the import, or their TIME_ZONE."
        space.add(Severity.NOTE, _KIND, None, problem, remedy)
    return by_parent


def store(space: Workspace, vm: Vm, actions: list[ScheduledAction]) -> None:
    """Write a VM's scheduled actions, and set ``vm.sched_actions``.

    If a pending one is invalid, the VM is reported as unsupported, and made read-only.
    """
    vm.sched_actions = {each.id for each in actions}
    for action in (it for it in actions if it.is_pending):
        remedy = f"Run 'onevm sched-delete {vm.oid} {action.id}' in OpenNebula."
        with space.checking(vm, remedy), checks.within(f"Scheduled action {action.id}"):
            checks.validate(SCHEMA, {"ACTION": action.action})
            reading.api_call(action)
    space.insert(SCHEDULES, actions)
