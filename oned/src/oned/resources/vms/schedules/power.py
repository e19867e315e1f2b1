"""Skips overdue scheduled actions that start or stop a guest, so that they undo no later change.

These are *power actions*. They also include reboot, hold and release.
"""

from collections.abc import Iterable

from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.vms.history import transitions
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction

_OFF = (State.HOLD, State.POWEROFF, State.STOPPED, State.SUSPENDED, State.UNDEPLOYED)
_GOALS: dict[str, tuple[State, ...]] = {
    **dict.fromkeys(("hold", "poweroff", "reboot", "stop", "suspend", "undeploy"), _OFF),
    **dict.fromkeys(("release", "resume"), (State.RUNNING,)),
}
"""An action that the VM's state refuses is not needed in these states."""


def is_needless(name: str, state: State) -> bool:
    """Return True if the action ``name`` has nothing to do in a state, like "resume" in RUNNING."""
    return state in _GOALS.get(name.removesuffix("-hard"), ())


def can_lapse(name: str) -> bool:
    """Return True if ``name`` is a power action, so that a later one can make it obsolete."""
    return name.removesuffix("-hard") in _GOALS


def overrules(name: str) -> bool:
    """Return True for a power action other than a reboot.

    It makes earlier power actions obsolete.
    """
    return can_lapse(name) and not name.startswith("reboot")


def lapse(draft: Draft, vm: Vm, name: str, refused: Iterable[ScheduledAction]) -> None:
    """Skip the overdue runs of the power actions in ``refused``, now that ``name`` has been
    performed.

    Updates their rows, and adds a line to the VM's log for each. Does nothing unless ``name`` is
    itself a power action other than a reboot.
    """
    for action in refused if overrules(name) else ():
        if can_lapse(action.action):
            draft.put(SCHEDULES, recurrence.skipped(action, draft.call.now))
            transitions.log(draft, vm, "I", f"{action.title} is skipped after a later {name}")


def follow_user(draft: Draft, vm: Vm, name: str) -> None:
    """Skip the VM's refused, overdue power actions that a user's action ``name`` makes obsolete."""
    if vm.sched_actions:
        now = draft.call.now
        actions = draft.find(SCHEDULES, vm=vm.oid)
        lapse(draft, vm, name, (it for it in actions if it.is_due(now) and it.message))
