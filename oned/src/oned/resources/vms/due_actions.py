"""Runs due actions through the handlers of the API, as the users who scheduled them.

One log entry starts the operation and marks the action as done. So it runs exactly once, whenever
the leader fails.
"""

from __future__ import annotations

from oned.errors import TemplateError
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, dated
from oned.model.calls.registry import Registry
from oned.model.tables.entry import Statement
from oned.model.tables.table import Table
from oned.model.vm_states import State
from oned.resources.vms import backup_queue, callers, lifecycle, transitions
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading, recurrence
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, ScheduledAction

_GOALS = {
    "hold": State.HOLD,
    "poweroff": State.POWEROFF,
    "release": State.RUNNING,
    "resume": State.RUNNING,
    "stop": State.STOPPED,
    "suspend": State.SUSPENDED,
    "undeploy": State.UNDEPLOYED,
}
"""An action is done if the VM is in this state. Retrying it would undo the user's next change."""


def pending(
    call: Call, oid: int, table: Table[ScheduledAction] = SCHEDULES
) -> list[ScheduledAction]:
    return [each for each in table.find(call.reader, vm=oid) if each.is_pending]


def run_due(call: Call, methods: Registry, oid: int) -> None:
    """Start the oldest due action that a VM accepts, and record why older ones are refused."""
    due = [each for each in pending(call, oid) if each.time <= call.now]
    draft = Draft(call)
    started: tuple[Statement, ...] = ()
    for action in sorted(due, key=lambda each: recurrence.latest(each, call.now)):
        vm, title = call.view(Vm, oid), f"scheduled action {action.id} ({action.action})"
        try:
            started = _start(call, methods, vm, action)
        except (Failure, TemplateError) as refusal:
            if not action.message.endswith(str(refusal)):
                draft.put(SCHEDULES, action._replace(message=dated(str(refusal), call.now)))
                transitions.log(draft, vm, "W", f"{title} will be retried: {refusal}")
        else:
            draft.put(SCHEDULES, recurrence.after_run(action, call.now))
            transitions.log(
                draft, vm, "I", f"{title} {'has begun' if started else 'is not needed'}"
            )
            break
    # In this order, because a VM that ends deletes its actions.
    draft.commit(*started)


def _start(call: Call, methods: Registry, vm: Vm, action: ScheduledAction) -> tuple[Statement, ...]:
    """Return the change that the user's own call would make now."""
    own = call.again()
    own.method, arguments = reading.api_call(action)
    uid = vm.uid if action.uid == OWNER else action.uid
    own.caller, own.ids = callers.caller(call, uid, action.egid), call.ids
    method = methods.get(own.method)
    try:
        (_queue_backup if action.action == BACKUP else method.handler)(own, *method.bind(arguments))
    except Failure as failure:
        if (
            failure.code is Code.ACTION
            and _GOALS.get(reading.operation(action)) is vm.lifecycle_state
        ):
            return ()
        raise
    return own.changes


def _queue_backup(call: Call, oid: int, datastore_id: int, reset: bool) -> None:
    """Unlike a user's call, it waits for its turn within MAX_BACKUPS."""
    with Draft(call) as draft:
        vm = call.load_authorized(Vm, oid, lifecycle.right(call, "sched-action"))
        backup_queue.request(draft, vm, datastore_id, reset=reset)
