"""One server's Raft. Time and messages go in; messages, writes and a deadline come out.

A driver (``oned.node`` or the simulator) must, in this order:

1. feed inputs: ``tick``, ``receive``, ``propose`` …
2. send ``take_messages()`` immediately, since these need nothing more to be durable;
3. if no write is in progress, call ``take_write()``, store it and apply its committed entries in
   one durable transaction, call ``written``, and only then send its ``messages``, which are votes
   and acknowledgements;
4. call ``tick`` again no later than ``deadline()``.

``state`` has the data, and ``elections``, ``following`` and ``replication`` have each role's logic.
This module is the driver's interface, and dispatches inputs to them.

References are to "In Search of an Understandable Consensus Algorithm" (paper) and to Ongaro's
dissertation.
"""

from collections.abc import Sequence

from oned.raft import elections, following, replication
from oned.raft.errors import NotLeading
from oned.raft.leader_state import Ending, Transfer
from oned.raft.messages import (
    AppendReply,
    AppendRequest,
    Message,
    ReadIndexReply,
    ReadIndexRequest,
    SnapshotOffer,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from oned.raft.progress import Flow, Progress
from oned.raft.state import State
from oned.raft.timing import NEVER, NOT_YET
from oned.raft.types import (
    NO_SERVER,
    Configuration,
    Disk,
    Entry,
    HardState,
    Index,
    Proposal,
    Role,
    ServerId,
    Term,
)
from oned.raft.writes import Write

WAITING_MESSAGES = 256
"""The most messages that wait for a stuck disk. Older ones are dropped, which Raft tolerates."""


class Raft(State):
    """The Raft core of one server."""

    # --- queries -------------------------------------------------------------------

    def keeps_quorum(self, now: float, configuration: Configuration) -> bool:
        """Return True if a majority of the proposed voters has replied within an election timeout.

        A change that leaves the zone without a reachable quorum could not be undone. On a server
        that is not the leader, this is always True.
        """
        if self.leadership is None:
            return True
        heard = self.leadership.quorum_contact(now, configuration.voters, with_stuck=False)
        return now - heard <= self.options.election_timeout

    def deadline(self) -> float:
        """When ``tick`` must be called next, in the caller's monotonic seconds."""
        if self.leadership is not None:
            return min(self.leadership.next_heartbeat, self.leadership.tell_commit_at)
        return min(self.campaign_at if self.may_campaign else NEVER, self.reads.deadline)

    def staleness(self, now: float) -> float | None:
        """Return an upper bound on the age of this server's tables in seconds, or None if unknown.

        Everything that was acknowledged at least that long ago is applied here. This relies only on
        the local clock and, on a leader, on its voters' clocks keeping within ``CLOCK_DRIFT``.
        """
        if self.lease_read(now):
            return 0.0
        fresh_at = self.reads.fresh_at
        if self.leadership is not None and self.serving:
            fresh_at = max(fresh_at, self.leadership.lease_start)
        return None if fresh_at == NOT_YET else max(0.0, now - fresh_at)

    def hears_leader(self, now: float) -> bool:
        """Return True if this follower got a message from its leader within an election timeout."""
        follows = self.role is Role.FOLLOWER and self.leader_id != NO_SERVER
        return follows and now < self.last_contact + self.options.election_timeout

    def lease_read(self, now: float) -> bool:
        """Return True if a linearizable local read needs no contact with other servers now.

        A leader must still wait until its commit index is applied.
        """
        if self.role is Role.SOLO:
            return True
        return (
            self.leadership is not None
            and self.serving
            and (self.voters == {self.server_id} or self.leadership.holds_lease(now))
        )

    # --- inputs --------------------------------------------------------------------

    def tick(self, now: float) -> None:
        """Handle the timers that have expired by ``now``.

        A leader sends due heartbeats, and steps down if it has lost its quorum. Another voter
        starts a pre-vote after its election timeout, but waits again if its disk is slow. An
        unanswered read index request is repeated, or its reads fail.
        """
        if self.leadership is not None:
            replication.tick(self, self.leadership, now)
            return
        if now >= self.campaign_at and self.may_campaign:
            if self.disk is Disk.QUICK:
                self._campaign(now, pre=True)
            else:
                # Requests that wait for equally slow syncs would leave at once, and split the vote.
                self.leader_id = NO_SERVER
                self.wait_for_leader(now, patiently=self.awaits_votes)
        if now >= self.reads.deadline and self.reads.repeat(now, self.options.heartbeat):
            following.ask(self, self.reads.outstanding)

    def receive(self, now: float, message: Message) -> None:
        """Handle a message from a member, or from a leader that this log does not list yet."""
        if self.role is Role.SOLO:
            return
        if self.disk is Disk.STUCK:
            del self.writes.messages[:-WAITING_MESSAGES]
            del self.outbox[:-WAITING_MESSAGES]
        if isinstance(message, VoteRequest):
            elections.on_vote_request(self, now, message)
            return
        if isinstance(message, VoteReply) and message.pre and message.granted:
            self._count(now, message)
            return
        if message.term > self.term:
            elections.become_follower(self, now, message.term, Ending.HIGHER_TERM)
        if message.term < self.term:
            if isinstance(message, AppendRequest | SnapshotOffer):
                following.reply(self, message, success=False, index=Index(0))
            return
        self._take(now, message)

    def _take(self, now: float, message: Message) -> None:
        """Handle a message of the current term."""
        match message:
            case VoteRequest():
                pass  # handled in ``receive``, for any term
            case VoteReply():
                self._count(now, message)
            case AppendRequest():
                following.hear_leader(self, now, message.sender, message.lease, message.round)
                following.on_append_request(self, message)
            case AppendReply():
                replication.on_append_reply(self, now, message)
            case TimeoutNow():
                if self.server_id in self.voters and self.role is not Role.LEADER:
                    self._campaign(now, pre=False, transfer=True)
            case SnapshotOffer():
                following.hear_leader(self, now, message.sender)
            case ReadIndexRequest():
                replication.on_read_index_request(self, now, message)
            case ReadIndexReply():
                following.on_answer(self, now, message.number, message.index)

    def propose(self, proposals: Sequence[Proposal]) -> Index:
        """Append proposals and start replicating them. They may be committed later, or never.

        Returns:
            The index of the first one; the others follow it.

        Raises:
            NotLeading: nothing was appended.
            ChangePending: a configuration must wait for the one before it to be committed, and for
                the no-op of this term (Ongaro's correction of single-server changes).
            UnsafeChange: more than one voter would be added or removed.
        """
        if not self.is_leading or (self.leadership is not None and self.leadership.transfer):
            raise NotLeading
        replication.check_configurations(self, proposals)
        first = Index(self.log.last_index + 1)
        self.log.append(
            [
                Entry(Index(first + offset), self.term, data, configuration)
                for offset, (data, configuration) in enumerate(proposals)
            ]
        )
        if self.leadership is not None:
            if any(configuration is not None for _, configuration in proposals):
                self.leadership.follow(self.log.configuration)
            replication.replicate(self)
        return first

    def read_round(self, now: float) -> tuple[int, Index]:
        """Start or schedule a numbered heartbeat round that confirms leadership for a read
        (dissertation, 6.4).

        Returns:
            The round's number and the commit index. The read is linearizable once a quorum has
            answered that round (see ``quorum_round``), and the index is applied.

        Raises:
            NotLeading: this server is not the leader, or has not applied its term's no-op yet.
        """
        if self.leadership is None or not self.serving:
            raise NotLeading
        index = self.commit
        return replication.round_from_now(self, self.leadership, now), index

    def read_index(self, now: float) -> int:
        """Request a read index from the leader, for a linearizable read on this follower.

        Returns:
            A ticket for ``reads.outcome``. The read fails if no leader answers within an election
                timeout.

        Raises:
            NotLeading: no leader is known, or there is no database to read.
        """
        if self.role is not Role.FOLLOWER or not self.serving:
            raise NotLeading
        ticket = self.reads.join()
        following.ask_for_readers(self, now)
        return ticket

    def transfer(self, now: float, to: ServerId | None = None) -> ServerId:
        """Start transferring leadership to ``to``, or else to the most advanced voter, and return
        its ID.

        This replaces any transfer in progress, and proposals are refused meanwhile. The transfer is
        abandoned after an election timeout, plus ``disk_delay``.

        Raises:
            NotLeading: this server does not lead, ``to`` is not another voter, or no voter can take
                over.
        """
        if self.leadership is None:
            raise NotLeading
        target = self.leadership.successor() if to is None else to
        if target is None or target == self.server_id or target not in self.voters:
            raise NotLeading
        if target not in self.leadership.progress:
            raise NotLeading
        self.leadership.give_up_transfer()  # the new transfer replaces any current one
        self.leadership.transfer = Transfer(target, now + self.options.election_timeout)
        replication.continue_transfer(self, self.leadership)
        replication.replicate(self)
        return target

    def step_down(self, now: float) -> None:
        """Stop leading, without changing the term, because the database does not work."""
        if self.leadership is not None:
            elections.become_follower(self, now, self.term, Ending.DATABASE)

    def unreachable(self, peer: ServerId) -> None:
        """Report a broken connection to ``peer``. Requests in flight count as lost."""
        progress = self.leadership.progress.get(peer) if self.leadership else None
        if progress is not None and progress.flow is Flow.REPLICATE:
            progress.probe_from(Index(progress.match + 1))

    def reachable(self, peer: ServerId) -> None:
        """Report a new connection to ``peer``, and repeat a vote request that it may have missed.

        A server that has just restarted and is handed leadership may have few connections yet.
        """
        elections.ask_for_vote(self, peer)

    def gone(self, now: float, peer: ServerId) -> None:
        """Report that ``peer`` refuses connections, so its process has probably ended.

        If it is this follower's leader, the next election is brought forward.
        """
        if self.role is Role.FOLLOWER and peer == self.leader_id:
            elections.on_leader_gone(self, now)

    def snapshots_wanted(self) -> list[ServerId]:
        """Return the IDs of the servers that wait for a snapshot; [] unless this is the leader.

        Their next entry is compacted, or ``force_snapshot`` was called for them.
        """
        if self.leadership is None:
            return []
        return [
            p for p, progress in self.leadership.progress.items() if progress.flow is Flow.SNAPSHOT
        ]

    def snapshot_ended(self, peer: ServerId, index: Index | None) -> None:
        """Report the end of a snapshot stream: the peer's new ``index``, or None if it failed."""
        progress = self.leadership.progress.get(peer) if self.leadership else None
        if progress is not None and progress.flow is Flow.SNAPSHOT:
            progress.probe_from(Index((progress.match if index is None else index) + 1))

    def force_snapshot(self, peer: ServerId) -> None:
        """Mark ``peer`` as needing a snapshot, regardless of its log (``one.zone.resetserver``)."""
        if self.leadership is not None and peer in self.leadership.progress:
            self.leadership.progress[peer].needs_snapshot()

    def installed(self, now: float, index: Index, term: Term, configuration: Configuration) -> None:
        """Report that a snapshot up to this entry is durable, and has replaced the tables.

        Later entries are kept if the log matches at that entry, because they may have been
        acknowledged (paper, figure 13). No write may be in progress.
        """
        assert not self.writes.is_under_way
        agrees = self.log.term_at(index) == term
        if agrees:
            self.log.compact(index, term)
        else:
            self.log.reset(index, term, configuration)
        self.writes.replaced(index, log_agrees=agrees)
        self.initialised = True
        self.commit = max(self.commit, index)
        self.applied = index
        self.reads.applied(index)
        self.wait_for_leader(now)
        if self.leader_id != NO_SERVER:
            self.writes.messages.append(
                AppendReply(self.term, self.server_id, self.leader_id, True, index, 0)
            )

    def forget_progress(self, peer: ServerId) -> None:
        """Discard what ``peer`` has acknowledged, because it has another disk now."""
        if self.leadership is not None and peer in self.leadership.progress:
            self.leadership.progress[peer] = Progress(next=Index(self.log.last_index + 1))

    def caught_up(self, peer: ServerId, entries: int) -> bool:
        """Return True if ``peer`` replicates normally, and lacks fewer than ``entries`` log
        entries.

        Always False unless this server is the leader.
        """
        progress = self.leadership.progress.get(peer) if self.leadership else None
        return (
            progress is not None
            and progress.flow is Flow.REPLICATE
            and progress.match + entries > self.log.last_index
        )

    # --- elections -----------------------------------------------------------------

    @property
    def _hard_state(self) -> HardState:
        """The current term and vote, which may not be durable yet."""
        stored = self.writes.stored_hard_state
        if stored.term == self.term and stored.voted_for == self.voted_for:
            return stored
        return HardState(self.term, self.voted_for)

    def _campaign(self, now: float, *, pre: bool, transfer: bool = False) -> None:
        """Start an election or, with ``pre``, a pre-vote.

        A sole voter becomes leader immediately.
        """
        if elections.campaign(self, now, pre=pre, transfer=transfer):
            replication.begin(self, now)

    def _count(self, now: float, reply: VoteReply) -> None:
        """Count a vote or pre-vote, and become the leader if the election is won."""
        if elections.on_vote_reply(self, now, reply):
            replication.begin(self, now)

    # --- outputs -------------------------------------------------------------------

    def take_messages(self) -> list[Message]:
        """Remove and return the messages that may be sent now, without waiting for a write.

        There are none until this server's term is durable. Otherwise a sole voter could win a term,
        forget it in a crash, and win it again with other entries.
        """
        if not self.outbox:
            return []
        if not self.writes.is_durable(self._hard_state):
            return []
        messages = self.outbox
        self.outbox = []
        return messages

    def take_write(self) -> Write | None:
        """Start and return the next transaction; None if there is nothing to write, apply or
        send.
        """
        commit = self.applied if following.gathers_commits(self) else self.commit
        return self.writes.take(self.log, self._hard_state, commit=commit, applied=self.applied)

    def written(self, now: float, write: Write) -> None:
        """Report that the transaction is durable, and its committed entries are applied.

        This may advance the commit index, and release waiting reads.
        """
        self.writes.ended(write, self.log.last_index)
        self.applied = write.apply_to
        self.log.forget(self.applied)
        self.reads.applied(self.applied)
        if self.leadership is not None:
            replication.answer_questions(self, self.leadership)
            if write.must_sync:
                replication.advance_commit(self, self.leadership, now)
        elif self.role is Role.SOLO:
            self.commit_to(self.writes.durable)
