"""What users have asked for each VM. It is known from their calls, not from the servers."""

from __future__ import annotations

from dataclasses import dataclass, field

from proof.linearizability import Outcome

_GOALS = {
    **dict.fromkeys(("create", "release", "deploy", "resume", "recover-recreate"), "RUNNING"),
    **dict.fromkeys(("create-on-hold", "hold"), "HOLD"),
    **dict.fromkeys(("poweroff", "poweroff-hard"), "POWEROFF"),
    **dict.fromkeys(("terminate", "terminate-hard", "recover-delete", "recover-delete-db"), "DONE"),
}
_ANY_END = ("RUNNING", "POWEROFF", "PROLOG_FAILURE", "BOOT_FAILURE", "EPILOG_FAILURE")
STARTS = ("create", "create-on-hold", "resume", "recover-retry", "recover-recreate")
REBOOTS = ("reboot", "reboot-hard")


@dataclass(slots=True)
class Requests:
    """The calls for one VM, which are made one after another.

    Attributes:
        calls: those that were not refused, including one that is under way.
        goal: the state that the last accepted call asked for.
        excused: other states in which it may end: the goals of calls with an unknown outcome, and
            what failures of its host or guest explain.
        is_reboot_due: the last call was a reboot, and the guest has not got it yet.
    """

    calls: list[str] = field(default_factory=list)
    goal: str = ""
    excused: set[str] = field(default_factory=set)
    is_reboot_due: bool = False

    def begin(self, operation: str) -> None:
        self.calls.append(operation)
        self.is_reboot_due = operation in REBOOTS

    def end(self, outcome: Outcome) -> None:
        self.is_reboot_due &= outcome is Outcome.OK
        operation = self.calls[-1]
        if outcome is Outcome.FAILED:
            self.calls.pop()
        elif operation in ("recover-success", "recover-failure"):
            self.excused.update(_ANY_END)
        elif outcome is Outcome.OK:
            self.goal = _GOALS.get(operation, self.goal)
        elif operation in _GOALS:
            self.excused.add(_GOALS[operation])

    def count(self, *operations: str) -> int:
        return sum(call in operations for call in self.calls)

    def allows(self, state: str) -> bool:
        return state == self.goal or state in self.excused

    @property
    def is_forgotten(self) -> bool:
        """An administrator had it deleted from the database, whatever its host does."""
        return "recover-delete-db" in self.calls

    @property
    def is_overruled(self) -> bool:
        """An administrator declared work as done that may not be, so files may stay or lack."""
        return self.is_forgotten or "recover-success" in self.calls
