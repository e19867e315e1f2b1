"""Finds lost and doubled writes in the tenants' history. Pure: no I/O, clock or randomness.

A *fact* is the name of an object that exists, or ``name/mark`` for a change to it. Names are never
reused. A call's key is a kind of object. Its client is a tenant, whose calls do not overlap:

add     makes the fact in its argument true
delete  ends all facts of the object in its argument
list    has the tenant's true facts of that kind as its result

A write with an unknown outcome may take effect at any later time, or never.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from proof.linearizability import Operation, Outcome

ADD, DELETE, LIST = "add", "delete", "list"
VM = "vm"
"""The key of calls on VMs."""


@dataclass(frozen=True, slots=True)
class Restore:
    """When a backup was taken, and when all servers had stopped for its restore.

    Writes from before the backup must survive, and those between the backup and the stop must be
    undone. A write that overlaps the backup may go either way. So may a later one to a VM, which
    ``onezone reclaim`` can take from the replaced database.
    """

    backup_began: float
    backup_ended: float
    stopped: float

    def undoes(self, call: Operation) -> bool:
        """Whether the restore must undo a call."""
        return call.key != VM and self.backup_ended < call.called < self.stopped


def judge(history: Sequence[Operation], restore: Restore | None) -> list[str]:
    """Describe each fact that a list lacks, repeats or should not have."""
    if restore is None:
        return list(_replay(history))
    before = (call for call in history if call.called < restore.stopped)
    return list(dict.fromkeys((*_replay(before), *_replay(_surviving(history, restore)))))


def _surviving(history: Iterable[Operation], restore: Restore) -> Iterator[Operation]:
    """Yield the calls that can survive the restore; as unknown, if they may go either way."""
    for call in history:
        if call.returned < restore.backup_began or call.called >= restore.stopped:
            yield call
        elif call.outcome is not Outcome.FAILED and not restore.undoes(call):
            yield replace(call, outcome=Outcome.UNKNOWN)


def _replay(history: Iterable[Operation]) -> Iterator[str]:
    """Describe each difference between a list and the calls before it."""
    expectations = defaultdict[Hashable, _Expectation](_Expectation)
    for call in history:
        if call.action != LIST:
            expectations[call.client, call.key].note_write(call)
        elif call.outcome is Outcome.OK:
            for difference in expectations[call.client, call.key].compare(call.result):
                yield f"{difference}, in the list at {call.called:.6f}"


def _object_of(fact: str) -> str:
    return fact.partition("/")[0]


@dataclass(slots=True)
class _Expectation:
    """What a tenant's next list of one kind must and may have.

    Attributes:
        maybe_deleted: objects whose deletion has an unknown outcome.
        doubled: facts that were already reported as doubled.
    """

    required: set[str] = field(default_factory=set)
    allowed: set[str] = field(default_factory=set)
    maybe_deleted: set[str] = field(default_factory=set)
    doubled: set[str] = field(default_factory=set)

    def note_write(self, call: Operation) -> None:
        if call.outcome is Outcome.FAILED:
            return
        if call.action == ADD:
            self.allowed.add(call.argument)
            if call.outcome is Outcome.OK:
                self.required.add(call.argument)
        elif call.outcome is Outcome.OK:
            self.allowed = {fact for fact in self.allowed if _object_of(fact) != call.argument}
            self.required &= self.allowed
        else:
            self.maybe_deleted.add(call.argument)

    def compare(self, facts: Sequence[str]) -> list[str]:
        """Return how ``facts`` differ from the expected ones, and expect them from now on."""
        listed = set(facts)
        gone = self.required - listed
        deleted = self.maybe_deleted - listed
        doubled = {fact for fact, count in Counter(facts).items() if count > 1}
        differences = [
            *(f"lost: {fact}" for fact in gone if _object_of(fact) not in deleted),
            *(f"doubled: {fact}" for fact in doubled - self.doubled),
            *(f"refused, deleted or undone, but there: {fact}" for fact in listed - self.allowed),
        ]
        self.required = listed
        self.allowed = (self.allowed - gone) | listed
        self.doubled |= doubled
        return sorted(differences)


def idle_keys(history: Sequence[Operation], since: float) -> list[str]:
    """Describe each kind of object that lacks an acknowledged add or delete since a time.

    A zone that refuses all work loses nothing, but must not pass.
    """
    acknowledged = {
        (call.key, call.action)
        for call in history
        if call.called >= since and call.outcome is Outcome.OK
    }
    return [
        f"no {action} of any {key} was acknowledged after {since:.6f}"
        for key in dict.fromkeys(call.key for call in history)
        for action in (ADD, DELETE)
        if (key, action) not in acknowledged
    ]
