"""Runs the scheduled actions of VMs through the API's handlers, as the users who scheduled them.

One log entry starts the operation and marks the action as done. So it runs exactly once, even if
the leader fails.
"""

from collections.abc import Callable
from dataclasses import replace

from oned.base.errors import TemplateError
from oned.model.access.callers import SERVER
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, dated
from oned.model.calls.registry import Registry
from oned.model.tables.entry import Statement
from oned.model.tables.table import Table
from oned.model.vm_states import State
from oned.resources.vms import callers, lifecycle
from oned.resources.vms.backups import locks
from oned.resources.vms.history import notices, transitions
from oned.resources.vms.history.events import SCHEDULE, Event, Stage
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.methods import actions, backup_queue
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import power, reading, recurrence, timing
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, ScheduledAction

_NOTICE = "SCHED_ACTION: "


def pending(
    call: Call, oid: int, table: Table[ScheduledAction] = SCHEDULES
) -> list[ScheduledAction]:
    """Return the scheduled actions of the object ``oid`` that still have a run ahead.

    ``oid`` is a VM's ID by default, and a backup job's if ``table`` is that of the jobs' actions.
    """
    return [action for action in table.find(call.reader, vm=oid) if action.is_pending]


def run_due(call: Call, methods: Registry, oid: int) -> None:
    """Start the oldest due action that the VM ``oid`` accepts, and mark that run as done.

    Refused actions record the reason, and stay due. Actions whose series has ended are skipped, and
    so are earlier starts and stops that the started action makes obsolete. If no action starts, the
    first refusal may be shown in the VM's ERROR.
    """
    if (vm := Vm.load(call.reader, oid)) is None:
        return
    draft = Draft(call)
    due = list[ScheduledAction]()
    waiting = pending(call, oid)
    times = {action.id: timing.now_for(call, action.action) for action in waiting}
    for action in waiting:
        if action.time > (now := times[action.id]):
            continue
        if recurrence.has_expired(action, now):
            draft.put(SCHEDULES, recurrence.skipped(action, now))
            transitions.log(draft, vm, "W", f"{action.title} is skipped: its series has ended")
        else:
            due.append(action)
    due.sort(key=lambda candidate: recurrence.latest(candidate, times[candidate.id]))
    refusals = []
    for action in _in_turn(due):
        name, arguments = reading.api_call(action)
        event = AuditEvent(SERVER, methods.get(name), arguments)
        try:
            uid = vm.uid if action.uid == OWNER else action.uid
            caller = replace(callers.caller(call, uid, action.egid), via="schedule")
            event = AuditEvent(caller, event.method, arguments)
            started = _start(call, event, vm, action)
        except (Failure, TemplateError) as refusal:
            code = refusal.code if isinstance(refusal, Failure) else Code.INTERNAL
            # Only the text says whose right is missing.
            cause = refusal if code is Code.AUTHORIZATION else refusal.reason
            refused = Event(action.id, SCHEDULE, Stage.REFUSED)
            refusals.append((f"{action.title} is refused: {cause}", refused))
            if not action.message.endswith(str(refusal)):
                draft.put(SCHEDULES, action._replace(message=dated(str(refusal), call.now)))
                line = f"{action.title} will be retried: {refusal}"
                transitions.log(draft, vm, "W", line, refused.requested_by(call))
                call.audit_event = event.failed(code.name)
        else:
            call.audit_event = event
            draft.put(SCHEDULES, recurrence.after_run(action, times[action.id]))
            power.lapse(draft, vm, action.action, due[: due.index(action)])
            outcome = "has begun" if started else "is not needed"
            transitions.log(draft, vm, "I", f"{action.title} {outcome}")
            # In this order, because a VM that ends deletes its actions.
            draft.commit(*started)
            return
    if refusals:
        _show(draft, vm, *refusals[0])
    else:
        _show(draft, vm, "")
    draft.commit()


def _in_turn(due: list[ScheduledAction]) -> list[ScheduledAction]:
    """Return the ``due`` actions, which are sorted oldest first, in the order in which to try them.

    An action that starts or stops the VM goes to the end if it has been refused before, and a later
    due action would make it obsolete.
    """
    last = max((at for at, action in enumerate(due) if power.overrules(action.action)), default=0)
    waiting = [action for action in due[:last] if action.message and power.can_lapse(action.action)]
    return [action for action in due if action not in waiting] + waiting


def _show(draft: Draft, vm: Vm, refusal: str, *events: Event) -> None:
    """Show ``refusal``, the reason why a scheduled action cannot run, in the VM's ERROR.

    An empty ``refusal`` removes the earlier message. Nothing is added while the VM is pending,
    cloning or in a transient state, and an ended or read-only VM is not changed. The leader calls
    this after each change of an action, so the message stays current.
    """
    state = vm.lifecycle_state
    if notices.find(vm, _NOTICE) == notices.as_shown(refusal) or vm.read_only or not state.exists:
        return
    if not refusal:
        notices.remove(draft.update(vm), _NOTICE)
    elif not (state.is_changing or state in (State.PENDING, State.CLONING)):
        notices.show(draft, draft.update(vm), _NOTICE, _NOTICE + refusal, *events)


def _start(call: Call, event: AuditEvent, vm: Vm, action: ScheduledAction) -> tuple[Statement, ...]:
    """Run an action's API handler as its user, and return the statements for the caller to commit.

    Returns () if the VM's state makes the action unnecessary. Raises ``Failure`` if it is refused.
    """
    user_call = call.again()
    method = event.method
    assert method is not None
    user_call.method = method.name
    user_call.caller = event.caller
    user_call.ids = call.ids
    special_handlers: dict[str, Callable[..., object]] = {
        "one.vm.action": _act,
        "one.vm.backup": _queue_backup,
    }
    try:
        special_handlers.get(user_call.method, method.handler)(
            user_call, *method.bind(event.arguments)
        )
    except engine.WrongState:
        if power.is_needless(action.action, vm.lifecycle_state):
            return ()
        raise
    return user_call.changes


def _act(call: Call, name: str, oid: int) -> None:
    """Authorize and begin the action ``name`` of ``one.vm.action`` on VM ``oid``, for a schedule.

    A user's call would also cancel overdue scheduled starts and stops. This one does not.
    """
    with Draft(call) as draft:
        actions.perform(draft, name, oid)


def _queue_backup(call: Call, oid: int, datastore_id: int, reset: bool) -> None:
    """Queue a scheduled backup.

    Unlike a user's backup, it waits for its turn within MAX_BACKUPS.
    """
    with Draft(call) as draft:
        vm = locks.load(call, Vm, oid, lifecycle.right(call, "sched-action"))
        backup_queue.request(draft, vm, datastore_id, reset=reset)
