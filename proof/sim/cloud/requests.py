"""What users have asked for each VM. It is known from their calls, not from the servers."""

from dataclasses import dataclass, field

from proof.linearizability import Outcome
from proof.sim.cloud.catalogue import FAILURE_STATES, VERBS
from proof.sim.cloud.declarations import Verb
from proof.sim.cloud.tables import Vm

_GOALS = {"create": "RUNNING", "create-on-hold": "HOLD"} | {
    name: verb.goal for name, verb in VERBS.items() if verb.goal
}
_ANY_END = {state for states in FAILURE_STATES.values() for state in states}
STARTS = (
    "restart",
    "create",
    "create-on-hold",
    *(name for name, verb in VERBS.items() if verb.boots),
)
REBOOTS = ("reboot", "reboot-hard", "schedule-reboot")


@dataclass(slots=True)
class Requests:
    """The calls for one VM, which are made one after another.

    Attributes:
        calls: those that were not refused, including one that is under way.
        goal: the state that the last accepted call asked for.
        excused: other states in which it may end: the goals of calls with an unknown outcome, and
            what failures of its host or guest explain.
        is_network_changed: its network was updated after the last call that starts its guest.
        is_reboot_due: the last call was a reboot, and the guest has not got it yet.
        expected: the last accepted call and the VM before it, unless that VM was busy.
        may_abort: a command has failed on its host, or a call has an unknown outcome.
        may_lack_devices: its guest released a device after the detach had been given up.
        was_paused: something other than the zone has paused its guest.
        has_skipped_work: ``recover --success`` has met a step that creates or deletes files.
        policy: its HA_POLICY, if it has one.
        has_stopped: its guest has powered itself off.
        maintenance: the requests for the maintenance of its first host, ``maintained_host``.
    """

    calls: list[str] = field(default_factory=list)
    goal: str = ""
    excused: set[str] = field(default_factory=set)
    is_network_changed: bool = False
    is_reboot_due: bool = False
    expected: tuple[Verb, Vm] | None = None
    may_abort: bool = False
    may_lack_devices: bool = False
    was_paused: bool = False
    has_skipped_work: bool = False
    policy: str = ""
    has_stopped: bool = False
    maintenance: list[str] = field(default_factory=list)
    maintained_host: str = ""

    def begin(self, operation: str) -> None:
        self.calls.append(operation)
        self.is_reboot_due = operation in REBOOTS

    def end(self, outcome: Outcome, before: Vm | None) -> None:
        self.is_reboot_due &= outcome is Outcome.OK
        operation = self.calls[-1]
        if outcome is not Outcome.FAILED:
            self.expected = (VERBS[operation], before) if before else None
            self.may_abort |= outcome is not Outcome.OK
        if outcome is Outcome.FAILED:
            self.calls.pop()
        elif operation in ("recover-success", "recover-failure"):
            self.excused.update(_ANY_END)
        elif outcome is Outcome.OK:
            self.goal = _GOALS.get(operation, self.goal)
            self.is_network_changed &= operation not in STARTS
        elif operation in _GOALS:
            self.excused.add(_GOALS[operation])

    def lose_host(self) -> None:
        """A policy asks for one start each time that a host of the VM loses power."""
        if self.policy:
            self.calls.insert(0, "restart")

    def count(self, *operations: str) -> int:
        return sum(call in operations for call in self.calls)

    def has_had_effect(self, vm: Vm, *, hosts_failed: bool) -> bool:
        if self.expected is None or self.may_abort:
            return True
        verb, before = self.expected
        return verb.effect(before, vm) or (hosts_failed and verb.needs_healthy_hosts)

    @property
    def may_stay_paused(self) -> bool:
        return self.was_paused or self.is_forgotten

    def allows(self, state: str) -> bool:
        return state == self.goal or state in self.excused

    @property
    def is_forgotten(self) -> bool:
        """An administrator had it deleted from the database, whatever its host does."""
        return "recover-delete-db" in self.calls

    @property
    def is_overruled(self) -> bool:
        """An administrator declared work as done that may not be, so files may stay or lack."""
        return self.is_forgotten or self.has_skipped_work
