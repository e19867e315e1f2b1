"""Transfers or gives up leadership, and reports role changes to callers, hooks and metrics."""

import asyncio
from collections.abc import Callable

import structlog

from oned.base.errors import OutcomeUnknown
from oned.node.elections import Elections
from oned.node.leaderless import Leaderless
from oned.node.mailbox import Mailbox
from oned.node.metrics import Metrics
from oned.node.pending_proposals import PendingProposals
from oned.node.pending_reads import PendingReads
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus
from oned.node.settings import Observers
from oned.node.steps import Steps
from oned.raft.errors import NotLeading
from oned.raft.leader_state import Ending, Leadership
from oned.raft.messages import TimeoutNow
from oned.raft.types import NO_SERVER, Role, ServerId, Term

_log = structlog.get_logger()


class RoleChanges:
    """Announces changes of this server's role.

    Attributes:
        changed: set whenever this server gains or loses leadership.
        elections: the leaders that it has seen.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        steps: Steps,
        *,
        mailbox: Mailbox,
        proposals: PendingProposals,
        reads: PendingReads,
        successor: Callable[[], ServerId | None],
        leaderless: Leaderless,
        observers: Observers,
        metrics: Metrics,
    ) -> None:
        self._replica = replica
        self._status = status
        self._steps = steps
        self._mailbox = mailbox
        self._proposals = proposals
        self._reads = reads
        self._successor = successor
        self._leaderless = leaderless
        self._observers = observers
        self._metrics = metrics
        self._now = steps.now
        self.changed = asyncio.Event()
        self.elections = Elections()
        self._led_term: Term | None = None
        self._leadership: Leadership | None = None
        self._announced: tuple[bool, Term] | None = None
        self._candidate_since: float | None = None
        self._ending: Ending | None = None
        self._noted: tuple[object, ...] = ()

    def note(self) -> None:
        """Record a change of role or leader. Called in each step.

        Observers are told when this server begins to serve as the leader, or to follow. Gaining or
        losing leadership is logged, and fails the pending reads and queued proposals.
        """
        core = self._replica.core
        seen = core.role, core.term, core.leader_id, core.serving
        if seen == self._noted and core.leader_id != NO_SERVER:
            return
        self._noted = seen
        led_term = core.term if core.is_leading else None
        if led_term != self._led_term:
            if self._leadership is not None:
                self._log_end(self._leadership)
            self._leadership = core.leadership
            self._led_term = led_term
            self._reads.fail()
            self._proposals.fail(
                OutcomeUnknown("leadership was lost: the change may have been made, or not")
            )
            _log.info("role changed", role=core.role.name.lower(), term=core.term)
            self.changed.set()
        now = self._now()
        self._leaderless.note(now)
        self.elections.note(core.term, core.leader_id, now, is_own=core.is_leading)
        leading = core.is_leading and core.serving
        is_candidate = core.role is Role.CANDIDATE or (core.role is Role.LEADER and not leading)
        if is_candidate != (self._candidate_since is not None):
            self._note_election(won=leading)
        if leading and self._announced != (True, core.term):
            self._announced = (True, core.term)
            self._observers.leading(core.term)
        elif core.role is Role.FOLLOWER and (self._announced is None or self._announced[0]):
            self._announced = (False, core.term)
            self._observers.following(core.term)

    def hands_over(self) -> bool:
        """Return True if this server is transferring leadership, or last lost it that way."""
        if (leadership := self._replica.core.leadership) is not None:
            return leadership.transfer is not None
        return self._ending is Ending.TRANSFERRED

    def _log_end(self, leadership: Leadership) -> None:
        """Log why this server stepped down, and keep the reason for ``hands_over``.

        The line says how late the heartbeats were, which reveals a server that was too busy to
        lead.
        """
        ending = self._ending = leadership.ending
        log = _log.info if ending in (Ending.TRANSFERRED, Ending.REMOVED) else _log.warning
        log(
            "stepped down",
            reason=ending.value,
            led_term=leadership.term,
            database=self._status.database,
            heartbeat_late_seconds=round(max(self._now() - leadership.next_heartbeat, 0), 3),
        )

    def _note_election(self, *, won: bool) -> None:
        """Record the start or the end of this server's candidacy in an election.

        The first call starts a timer. The next one counts the election in the metrics, as lost or,
        with its duration, as ``won``.
        """
        now = self._now()
        since = self._candidate_since
        if since is None:
            self._candidate_since = now
            return
        self._candidate_since = None
        self._metrics.election("won" if won else "lost", now - since if won else None)

    async def transfer(self, to: ServerId | None) -> bool:
        """Transfer leadership to ``to`` or the best follower; return True once stepped down.

        Return False on a timeout, if this server does not lead, or if no voter can take over.
        """
        core = self._replica.core
        try:
            core.transfer(self._now(), self._successor() if to is None else to)
        except NotLeading:
            return False
        self._steps.schedule()
        deadline = self._now() + 1.5 * core.options.election_timeout
        while self._replica.core.leadership is not None:
            delay = core.disk_delay
            self.changed.clear()
            try:
                async with asyncio.timeout(deadline + delay - self._now()):
                    await self.changed.wait()
            except TimeoutError:
                if core.disk_delay <= delay:
                    break
        return self._replica.core.leadership is None

    async def hand_over(self) -> None:
        """Transfer leadership, so that a shutdown does not cost an election timeout."""
        core = self._replica.core
        if core.leadership is not None and len(core.voters) > 1:
            term = core.term  # A leader without a majority also steps down, but in its own term.
            taken = await self.transfer(None) and self._replica.core.term > term
            _log.info("leadership transferred" if taken else "nobody took over leadership")

    def resign(self, to: ServerId | None = None) -> None:
        """Step down because the database cannot be written, and fail pending reads and proposals.

        A leader asks ``to``, or else the best follower, to campaign. That message promises nothing
        about this server's disk, so it is safe to send.
        """
        core = self._replica.core
        if core.leadership is not None:
            successor = self._successor() if to is None else to
            core.step_down(self._now())
            if successor is not None:
                self._mailbox.send([TimeoutNow(core.term, core.server_id, successor)])
        self.note()
        self.give_up(OutcomeUnknown("the database failed: the change may be made, or not"))

    def give_up(self, in_flight: OutcomeUnknown) -> None:
        """Fail all pending reads and proposals without waiting for their outcome.

        Proposals that are already in the log fail with ``in_flight``, and everything else with
        ``NotLeader``.
        """
        self._reads.fail()
        self._proposals.give_up(in_flight)
