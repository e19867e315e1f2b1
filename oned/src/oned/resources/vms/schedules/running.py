"""Runs due actions through the handlers of the API, as the users who scheduled them.

One log entry starts the operation and marks the action as done. So it runs exactly once, whenever
the leader fails.
"""

from __future__ import annotations

from dataclasses import replace

from oned.errors import TemplateError
from oned.model.access.callers import Caller
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NO_EGID, User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, dated, unauthorized
from oned.model.calls.registry import Registry
from oned.model.tables.entry import Statement
from oned.model.vm_states import State
from oned.resources.vms import transitions
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading, recurrence
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, End, Repeat, ScheduledAction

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


def pending(call: Call, oid: int) -> list[ScheduledAction]:
    return [each for each in SCHEDULES.find(call.reader, vm=oid) if each.is_pending]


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
            draft.put(SCHEDULES, after_run(action, call.now))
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
    own.caller, own.ids = _caller(call, vm, action), call.ids
    method = methods.get(own.method)
    try:
        method.handler(own, *method.bind(arguments))
    except Failure as failure:
        if (
            failure.code is Code.ACTION
            and _GOALS.get(reading.operation(action)) is vm.lifecycle_state
        ):
            return ()
        raise
    return own.changes


def _caller(call: Call, vm: Vm, action: ScheduledAction) -> Caller:
    uid = vm.uid if action.uid == OWNER else action.uid
    user = User.load(call.reader, uid)
    if user is None or not user.enabled:
        raise unauthorized(uid, "The user is deleted or disabled")
    caller = Caller(uid, user.gid, user.name, user.gname, frozenset(user.groups), call.caller.umask)
    if action.egid == NO_EGID:
        return caller
    if action.egid not in user.groups:
        raise unauthorized(uid, f"The user has left group {action.egid}")
    group = call.view(Group, action.egid)
    return replace(
        caller, gid=group.oid, gname=group.name, groups=frozenset([group.oid]), restricted=True
    )


def after_run(action: ScheduledAction, now: int) -> ScheduledAction:
    done = action._replace(done=now, message="")
    if action.period == Repeat.NONE:
        return done
    left = action.end_value - (action.end_type == End.COUNT)
    following = done._replace(time=recurrence.following(action, now), end_value=left)
    return following if following.is_pending else done._replace(end_value=left)
