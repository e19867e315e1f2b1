"""Tracks proposals until their outcome is known.

An entry that is in the log when leadership is lost is undecided. It succeeds if it is applied after
all, and fails if an entry of a later term is applied at or before its index.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

from oned.base.constants import HOLD_SECONDS
from oned.base.errors import (
    Busy,
    MembershipPending,
    NotLeader,
    OutcomeUnknown,
    ProposalError,
    Rejected,
)
from oned.model.tables.entry import Change
from oned.raft.errors import ChangePending, NotLeading, UnsafeChange
from oned.raft.machine import Raft
from oned.raft.types import Configuration, Index, Term

MAX_PROPOSALS = 4096
"""Proposals that may wait, queued or in flight; further ones are refused as busy."""

GATHER_ENTRIES = 48
GATHER_SECONDS = 0.05
"""Limits on holding back a batch that is still growing. A batch costs as much as ten calls."""

FATE_SECONDS = HOLD_SECONDS
"""How long a caller waits for the outcome of a change after leadership is lost."""


class Propose(Protocol):
    """The signature of ``oned.transactions.database.ReplicatedDatabase.propose``."""

    def __call__(
        self, change: Change, *, term: Term, configuration: Configuration | None = None
    ) -> asyncio.Future[None]:
        """Queue a change for the Raft log, and return a future that is done once it is applied
        here.

        This server must lead in ``term``. ``configuration`` is the new set of members, if that
        changes.
        """


class Proposal(Struct, eq=False):
    """A change with a waiting caller. It is valid only in ``term``."""

    data: bytes
    configuration: Configuration | None
    term: Term
    done: asyncio.Future[None]
    since: float

    def refuse(self, error: ProposalError) -> None:
        """Fail the caller's future with ``error``, unless it is already done."""
        if not self.done.done():
            self.done.set_exception(error)

    def tell(self, refusal: Rejected | None) -> None:
        """Resolve the caller's future: with success, or with the database's ``refusal`` if any."""
        if refusal is not None:
            self.refuse(refusal)
        elif not self.done.done():
            self.done.set_result(None)


class PendingProposals:
    """Proposals that are queued, in the log, or undecided."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._loop = asyncio.get_running_loop()
        self._queue: deque[Proposal] = deque()
        self._arrivals = 0
        self._in_flight: dict[Index, Proposal] = {}
        self._undecided: dict[Index, list[Proposal]] = {}

    def add(
        self, data: bytes, configuration: Configuration | None, term: Term
    ) -> asyncio.Future[None]:
        """Queue a change, and return a future for its outcome.

        Raises:
            Busy: too many proposals are waiting.
        """
        if len(self._queue) + len(self._in_flight) + len(self._undecided) >= MAX_PROPOSALS:
            raise Busy("too many changes wait already, try again")
        done: asyncio.Future[None] = self._loop.create_future()
        self._queue.append(Proposal(data, configuration, term, done, self._now()))
        self._arrivals += 1
        return done

    def is_gathering(self, now: float) -> bool:
        """Return True if the queued proposals should be held back, so that more can join their
        batch.

        That is so if several have arrived since the last call of this method, fewer than
        ``GATHER_ENTRIES`` are queued, and the oldest is younger than ``GATHER_SECONDS``.
        """
        arrivals = self._arrivals
        self._arrivals = 0
        is_growing = arrivals > 1 and 0 < len(self._queue) < GATHER_ENTRIES
        return is_growing and now < self._queue[0].since + GATHER_SECONDS

    async def wait_until_decided(self) -> None:
        """Return when each change that is queued or in flight now has an outcome."""
        if waiting := [proposal.done for proposal in (*self._queue, *self._in_flight.values())]:
            await asyncio.wait(waiting)

    def append_to(self, core: Raft) -> None:
        """Empty the queue, appending each proposal to the log or refusing it.

        A proposal is refused if this server does not lead in its term, or is transferring
        leadership. So is a membership change that is unsafe, or would overlap another.
        """
        if not self._queue:
            return
        for batch in self._batches(core.term):
            try:
                first = core.propose([(p.data, p.configuration) for p in batch])
            except NotLeading:
                error: ProposalError = NotLeader(
                    "this server does not lead, or is transferring leadership"
                )
            except ChangePending:
                error = MembershipPending("another membership change is under way, try again")
            except UnsafeChange:
                error = MembershipPending("only one voter can be added or removed at a time")
            else:
                for offset, proposal in enumerate(batch):
                    self._in_flight[Index(first + offset)] = proposal
                continue
            for proposal in batch:
                proposal.refuse(error)

    def _batches(self, term: Term) -> list[list[Proposal]]:
        """Empty the queue into batches, and refuse the proposals of another term.

        A membership change gets its own batch, so that its refusal fails no other proposal.
        """
        batches: list[list[Proposal]] = []
        open_batch = False
        while self._queue:
            proposal = self._queue.popleft()
            if proposal.term != term:
                proposal.refuse(NotLeader("another term has begun"))
            elif open_batch and proposal.configuration is None:
                batches[-1].append(proposal)
            else:
                batches.append([proposal])
                open_batch = proposal.configuration is None
        return batches

    def applied(
        self,
        first: Index,
        last: Index,
        rejected: dict[Index, Rejected],
        commit: Callable[[float], None],
        term_at: Callable[[Index], Term | None],
    ) -> None:
        """Resolve the proposals whose log entries, ``first`` to ``last`` inclusive, were just
        applied.

        Those whose index is in ``rejected`` fail with that error. ``commit`` is called with the
        latency of each proposal, except undecided ones. ``term_at`` returns the term of an applied
        entry, or None once it is purged.
        """
        if self._undecided:
            self._decide(first, last, rejected, term_at)
        if not self._in_flight:
            return
        now = self._now()
        for number in range(first, last + 1):
            proposal = self._in_flight.pop(index := Index(number), None)
            if proposal is None:
                continue
            commit(now - proposal.since)
            proposal.tell(rejected.get(index))

    def _decide(
        self,
        first: Index,
        last: Index,
        rejected: dict[Index, Rejected],
        term_at: Callable[[Index], Term | None],
    ) -> None:
        """Resolve the undecided proposals at the applied indexes ``first`` to ``last``, inclusive.

        If the applied entry has the proposal's term, it is that proposal, which succeeds unless it
        is in ``rejected``. Otherwise the proposal fails with ``NotLeader``, or with
        ``OutcomeUnknown`` if the entry was already purged. Proposals at later indexes fail if
        their term is over, since no log continues with a lower term.
        """
        for index in [i for i in self._undecided if first <= i <= last]:
            term = term_at(index)
            for proposal in self._undecided.pop(index):
                if term == proposal.term:
                    proposal.tell(rejected.get(index))
                elif term is None:
                    proposal.refuse(OutcomeUnknown("leadership was lost, and the log purged"))
                else:
                    proposal.refuse(NotLeader("leadership was lost before this was made"))
        latest = term_at(last) or 0
        for index, waiting in self._undecided.items():
            for proposal in waiting:
                if index > last and proposal.term < latest:  # A snapshot may hold earlier ones.
                    proposal.refuse(NotLeader("a later leader lacks this change"))

    def fail(self, in_flight: ProposalError) -> None:
        """After losing leadership, refuse queued proposals and mark those in the log undecided.

        Any that are still undecided after ``FATE_SECONDS`` fail with ``in_flight``.
        """
        undecided = self._in_flight
        self._in_flight = {}
        for index, proposal in undecided.items():
            self._undecided.setdefault(index, []).append(proposal)
        if undecided:
            self._loop.call_later(FATE_SECONDS, self._expire, list(undecided.values()), in_flight)
        while self._queue:
            self._queue.popleft().refuse(NotLeader("this server does not lead"))

    def give_up(self, in_flight: ProposalError) -> None:
        """Fail all proposals immediately, on shutdown or after a database failure.

        Those in the log fail with ``in_flight``, and queued ones with ``NotLeader``.
        """
        self.fail(in_flight)
        self._expire([p for waiting in self._undecided.values() for p in waiting], in_flight)

    def _expire(self, undecided: list[Proposal], in_flight: ProposalError) -> None:
        """Fail these proposals with ``in_flight`` unless they are done, and stop tracking them."""
        for proposal in undecided:
            proposal.refuse(in_flight)
        self._undecided = {
            index: left
            for index, waiting in self._undecided.items()
            if (left := [p for p in waiting if not p.done.done()])
        }
