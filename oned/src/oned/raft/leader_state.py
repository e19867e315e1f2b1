"""The state that only a leader has: followers' progress, pending reads and a transfer.

It is created when an election is won and discarded when leadership ends, so nothing can leak from
one term into the next.

A round that a quorum answers renews the lease: the time in which no other leader can be elected.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum

from oned.raft import quorum
from oned.raft.log import Log
from oned.raft.messages import AppendReply, AppendRequest
from oned.raft.progress import Flow, Progress
from oned.raft.timing import NEVER, NOT_YET, Options
from oned.raft.types import Configuration, Entry, Index, ServerId, Term
from oned.raft.writes import Writes

BATCH_ENTRIES = 512
"""The most entries in one append request."""

BATCH_BYTES = 1 << 20
"""The most bytes of entries in one append request. A single entry may be larger."""

CLOCK_DRIFT = 0.1
"""How much faster a voter's clock may run than the leader's. The lease ends this much earlier."""


class Ending(Enum):
    """Why a leader stepped down."""

    NO_QUORUM = "no majority answered within the election timeout"
    HIGHER_TERM = "another server has a higher term"
    TRANSFERRED = "leadership was transferred"
    REMOVED = "this server is no longer a voter"
    DATABASE = "the database is stuck or has failed"
    RESTARTED = "Raft was restarted from the database"


@dataclass(slots=True)
class Transfer:
    """A leadership transfer in progress. ``told`` is set once TimeoutNow was sent."""

    to: ServerId
    deadline: float
    told: bool = False


@dataclass(frozen=True, slots=True)
class Question:
    """A follower's read index request.

    The answer is ``index``, once a quorum confirms ``round``.
    """

    number: int
    round: int
    index: Index


class Leadership:
    """One server's leadership, for one term.

    Attributes:
        tell_commit_at: when to send the commit index separately, unless a request carries it first.
        term_start: the index of this term's no-op. The leader serves once it is applied.
        round_wanted: a round that reads wait for. It starts when the current one is confirmed.
        questions: the waiting read index requests, at most one per server.
        ending: why the leadership ended. The default holds if the whole core is discarded.
    """

    def __init__(
        self,
        *,
        server_id: ServerId,
        term: Term,
        log: Log,
        writes: Writes,
        now: float,
        options: Options,
    ) -> None:
        self.server_id = server_id
        self.term = term
        self.log = log
        self.writes = writes
        self.started = now
        self.heartbeat = options.heartbeat
        self.lease = options.lease
        self.next_heartbeat = now
        self.tell_commit_at = NEVER
        self.ending = Ending.RESTARTED
        self.round = 0
        self.term_start = Index(log.last_index + 1)
        self.progress: dict[ServerId, Progress] = {}
        self.transfer: Transfer | None = None
        self._round_sent: deque[tuple[int, float]] = deque(maxlen=64)
        self.quorum_round = 0
        self.round_wanted = 0
        self.questions: dict[ServerId, Question] = {}
        self.lease_start = NOT_YET
        self._lease_broken = False
        self.follow(log.configuration)

    def follow(self, configuration: Configuration) -> None:
        """Update ``self.progress``, the replication state of each follower, after a membership
        change.

        New members of ``configuration`` get an entry, and removed ones lose theirs.
        """
        wanted = [m.server_id for m in configuration.members if m.server_id != self.server_id]
        self.progress = {
            peer: self.progress.get(peer) or Progress(next=Index(self.log.last_index + 1))
            for peer in wanted
        }

    def committed(self, voters: frozenset[ServerId]) -> Index:
        """Return the highest index that is durable on a quorum.

        The leader's copy counts once written.
        """
        matched: dict[ServerId, int] = {peer: p.match for peer, p in self.progress.items()}
        matched[self.server_id] = self.writes.durable
        return Index(quorum.reached(matched, voters))

    def quorum_contact(
        self, now: float, voters: frozenset[ServerId], *, with_stuck: bool = True
    ) -> float:
        """Return the latest time since which a quorum of voters, counting the leader, has replied.

        Without ``with_stuck``, replies from servers whose disk is stuck do not count.
        """
        times = {
            peer: p.last_contact(otherwise=self.started, with_stuck=with_stuck)
            for peer, p in self.progress.items()
        }
        times[self.server_id] = now
        return quorum.reached(times, voters)

    def new_round(self, now: float) -> None:
        """Start a heartbeat round. Its replies renew the lease and release reads."""
        self.round += 1
        self._round_sent.append((self.round, now))
        self.next_heartbeat = now + self.heartbeat
        for progress in self.progress.values():
            progress.probing = False

    def answer_questions(self) -> None:
        """Mark the questions that came with append replies as answered. Call only under the lease.

        Nothing is sent now. The next append request to each follower names its question, and that
        request's commit index is the read index.
        """
        for progress in self.progress.values():
            progress.answers = progress.asks

    def acknowledge_round(self, voters: frozenset[ServerId]) -> bool:
        """Return True if a quorum has answered a newer round than before.

        In that case, advance ``quorum_round``, and count the lease from when that round began.
        """
        answered: dict[ServerId, int] = {peer: p.round for peer, p in self.progress.items()}
        answered[self.server_id] = self.round
        reached = quorum.reached(answered, voters)
        if reached <= self.quorum_round:
            return False
        self.quorum_round = reached
        while self._round_sent and self._round_sent[0][0] <= reached:
            self.lease_start = self._round_sent.popleft()[1]
        return True

    def holds_lease(self, now: float) -> bool:
        """Return True if the lease is valid, so that no other leader can exist (dissertation,
        6.4.1).

        A voter that has answered a round votes for no other candidate during the lease, by its own
        clock. The leader ends it earlier, by the fraction ``CLOCK_DRIFT``.

        Voters ignore the lease in a leadership transfer. So the result is False during one, and for
        the rest of the term once its TimeoutNow was sent, which may arrive late.
        """
        if self.transfer is not None or self._lease_broken:
            return False
        return now < self.lease_start + self.lease * (1 - CLOCK_DRIFT)

    def give_up_transfer(self) -> None:
        """Abandon the leadership transfer.

        If TimeoutNow was sent, disable the lease for this term.
        """
        if self.transfer is not None and self.transfer.told:
            self._lease_broken = True  # for the rest of the term, as TimeoutNow may still arrive
        self.transfer = None

    def untold(self, commit: Index) -> list[ServerId]:
        """Return the servers that were sent every entry, but not yet this commit index."""
        return [
            peer
            for peer, progress in self.progress.items()
            if progress.flow is Flow.REPLICATE
            and progress.next > self.log.last_index
            and progress.told_commit < commit
        ]

    def requests(self, peer: ServerId, commit: Index) -> Iterator[AppendRequest]:
        """Yield the append requests that flow control allows for ``peer``, and record them as sent.

        If the entries that it lacks are compacted, mark it as needing a snapshot instead.
        """
        progress = self.progress[peer]
        # Also when the window is full: if the requests in flight were lost, only a refused
        # heartbeat would reopen it, and a heartbeat cannot name a compacted entry.
        if progress.next <= self.log.base_index:
            progress.needs_snapshot()
        while progress.next <= self.log.last_index and progress.can_send:
            previous = Index(progress.next - 1)
            previous_term = self.log.term_at(previous)
            entries = self.log.slice(progress.next, BATCH_ENTRIES, BATCH_BYTES)
            assert previous_term is not None
            assert entries is not None
            progress.sent(entries[-1].index)
            yield self._request(peer, previous, previous_term, tuple(entries), commit)

    def heartbeat_to(self, peer: ServerId, commit: Index) -> AppendRequest:
        """Build an append request without entries, which also checks that the logs match.

        For a server that waits for a snapshot it names no entry, because nothing can match yet.
        """
        progress = self.progress[peer]
        previous = Index(progress.next - 1)
        previous_term = self.log.term_at(previous)
        if progress.flow is Flow.SNAPSHOT or previous_term is None:
            previous = Index(0)
            previous_term = Term(0)
        return self._request(peer, previous, previous_term, (), commit)

    def _request(
        self, peer: ServerId, previous: Index, term: Term, entries: tuple[Entry, ...], commit: Index
    ) -> AppendRequest:
        """Build an append request, and record that ``peer`` was sent this commit index.

        ``previous`` and ``term`` identify the entry before ``entries``.
        """
        progress = self.progress[peer]
        progress.told_commit = commit
        return AppendRequest(
            term=self.term,
            sender=self.server_id,
            to=peer,
            prev_index=previous,
            prev_term=term,
            entries=entries,
            commit=commit,
            round=self.round,
            answers=progress.answers,
            lease=self.lease,
            promised=min(commit, self.writes.durable),
        )

    def note_reply(self, reply: AppendReply, now: float) -> bool:
        """Record a server's reply, and return whether more may be sent to it now."""
        progress = self.progress.get(reply.sender)
        if progress is None:
            return False
        if reply.stuck:
            progress.last_stuck_reply = now
        else:
            progress.last_reply = now
        progress.round = max(progress.round, reply.round)
        if reply.asks:
            progress.asks = reply.asks
        if not reply.success:
            common, _ = self.log.hint(reply.index, reply.hint_term)
            return progress.refused(reply.rejected, common)
        if progress.flow is Flow.SNAPSHOT:
            if self.log.term_at(reply.index) is None:
                return False
            progress.probe_from(Index(reply.index + 1))
        progress.succeeded(reply.index)
        return True

    def successor(self) -> ServerId | None:
        """Return the best target for a leadership transfer: the voter with the longest matching
        log.

        Only voters that have replied with a working disk in this term count. Return None if there
        is none.
        """
        voters = self.log.configuration.voters
        candidates = [
            (p.match, p.last_reply, peer)
            for peer, p in self.progress.items()
            if peer in voters and p.last_reply is not None
        ]
        return max(candidates)[2] if candidates else None
