"""Actions that start or stop a guest. A late run must not undo a later change."""

from __future__ import annotations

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
    return state in _GOALS.get(name.removesuffix("-hard"), ())


def can_lapse(name: str) -> bool:
    return name.removesuffix("-hard") in _GOALS


def overrules(name: str) -> bool:
    """Whether an action says if the guest is to run."""
    return can_lapse(name) and not name.startswith("reboot")


def lapse(draft: Draft, vm: Vm, name: str, refused: Iterable[ScheduledAction]) -> None:
    """Drop the refused runs that the action ``name`` has made obsolete."""
    for each in refused if overrules(name) else ():
        if can_lapse(each.action):
            draft.put(SCHEDULES, recurrence.skipped(each, draft.call.now))
            transitions.log(draft, vm, "I", f"{each.title} is skipped after a later {name}")


def follow_user(draft: Draft, vm: Vm, name: str) -> None:
    """A user has called ``one.vm.action``."""
    if vm.sched_actions:
        now = draft.call.now
        actions = draft.find(SCHEDULES, vm=vm.oid)
        lapse(draft, vm, name, (it for it in actions if it.is_due(now) and it.message))
