"""Scheduled actions. None runs before the zone is activated."""

from __future__ import annotations

from collections import defaultdict
from typing import TypeAlias

from oned.importing import bodies
from oned.importing.workspace import Workspace
from oned.model.common import checks
from oned.resources.vms.attributes.schedules import SCHEMA
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction

Actions: TypeAlias = dict[tuple[str, int], list[ScheduledAction]]
"""By the type and ID of their parent."""

_KIND = "SCHED_ACTION"
_NUMBERS = {
    **{name: name.upper() for name in ("time", "end_type", "end_value", "done", "warning")},
    "period": "REPEAT",
}


def read(space: Workspace) -> Actions:
    found = defaultdict(list)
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
            found[items["TYPE"], action.vm].append(action)
    return found


def store(space: Workspace, vm: Vm, actions: list[ScheduledAction]) -> None:
    vm.sched_actions = {each.id for each in actions}
    for each in (it for it in actions if it.is_pending):
        remedy = f"Run 'onevm sched-delete {vm.oid} {each.id}' in OpenNebula."
        with space.checking(vm, remedy), checks.within(f"Scheduled action {each.id}"):
            checks.validate(SCHEMA, {"ACTION": each.action})
            reading.api_call(each)
    space.insert(SCHEDULES, actions)
