"""A leader's view of one other server's log.

The leader first probes: it sends one append request at a time, until it finds where the logs match.
Then it pipelines requests. If the entries that the server lacks are compacted, it waits for a
snapshot.
"""

from collections import deque
from dataclasses import dataclass, field
from enum import Enum

from oned.raft.types import Index

WINDOW = 16
"""The most append requests with entries in flight to one server."""


class Flow(Enum):
    """How entries are sent to a server."""

    PROBE = "probe"
    """One request at a time, until the common entry is found."""

    REPLICATE = "replicate"
    """Requests are pipelined, up to ``WINDOW``."""

    SNAPSHOT = "snapshot"
    """Its next entry is compacted. It gets only heartbeats until a snapshot has arrived."""


@dataclass(slots=True)
class Progress:
    """What one server has, and what was sent to it.

    Attributes:
        next: the index that is sent next.
        match: the last index known to be durable there and equal to the leader's.
        last_reply: when it last answered in this term; None before it has.
        last_stuck_reply: when it last answered with a stuck disk, which ``last_reply`` leaves out.
        round: the last heartbeat round that it has answered.
        told_commit: the commit index in the last request that was sent.
        asks: its latest piggybacked question, see ``oned.raft.reads``.
        answers: the newest of its questions that the commit index answers.
    """

    next: Index
    match: Index = Index(0)
    flow: Flow = Flow.PROBE
    last_reply: float | None = None
    round: int = 0
    probing: bool = False
    inflight: deque[Index] = field(default_factory=deque)
    told_commit: Index = Index(0)
    asks: int = 0
    answers: int = 0
    last_stuck_reply: float | None = None

    def last_contact(self, *, otherwise: float, with_stuck: bool = True) -> float:
        """Return when the server last replied, or ``otherwise`` if it never has.

        Replies that report a stuck disk count only if ``with_stuck`` is set.
        """
        heard = otherwise if self.last_reply is None else self.last_reply
        if with_stuck and self.last_stuck_reply is not None:
            return max(heard, self.last_stuck_reply)
        return heard

    @property
    def can_send(self) -> bool:
        """Whether a request with entries may go out now."""
        if self.flow is Flow.PROBE:
            return not self.probing
        return self.flow is Flow.REPLICATE and len(self.inflight) < WINDOW

    def sent(self, last: Index) -> None:
        """Record that a request with the entries up to ``last`` is in flight.

        While probing, this blocks further requests. Otherwise it advances ``next``, the index to
        send next.
        """
        if self.flow is Flow.PROBE:
            self.probing = True
        elif last >= self.next:
            self.inflight.append(last)
            self.next = Index(last + 1)

    def succeeded(self, match: Index) -> None:
        """Record that the server has all entries up to ``match``, and switch from probing to
        pipelining.
        """
        self.match = max(self.match, match)
        self.next = max(self.next, Index(self.match + 1))
        while self.inflight and self.inflight[0] <= match:
            self.inflight.popleft()
        if self.flow is Flow.PROBE:
            self.flow = Flow.REPLICATE
            self.probing = False

    def refused(self, rejected: Index, common: Index) -> bool:
        """Handle a rejected append request: go back in the log, start probing, and return True.

        ``rejected`` is that request's ``prev_index``, and ``common`` is the last index at which the
        logs may match. Change nothing and return False if the rejection is stale, or a snapshot is
        awaited.
        """
        if self.flow is Flow.SNAPSHOT or rejected <= self.match:
            return False
        if self.flow is Flow.PROBE and rejected != self.next - 1:
            return False
        self.probe_from(Index(max(min(rejected, common + 1), self.match + 1)))
        return True

    def probe_from(self, index: Index) -> None:
        """Forget the requests in flight, and probe from ``index``."""
        self.flow = Flow.PROBE
        self.probing = False
        self.next = index
        self.inflight.clear()

    def needs_snapshot(self) -> None:
        """Switch to waiting for a snapshot, and forget the requests in flight."""
        self.flow = Flow.SNAPSHOT
        self.probing = False
        self.inflight.clear()
