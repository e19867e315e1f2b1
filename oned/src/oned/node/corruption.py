"""Detects silent corruption by comparing the servers' tables, range by range.

The leader asks every voter, including itself, for the digest of a range at one log index. Each
opens a read snapshot at exactly that index while writes continue. A server that differs from the
majority steps down, moves its database aside and gets a copy from the leader (see ``recovery``),
one server at a time. If no majority agrees, all servers keep running and report the mismatch.

Only peers that announce ``digests`` in their handshake are asked. Others would close the
connection.

A *range* is a span of keys in one table. A *corruption verdict* is the leader's message with the
*mismatch report*, a text that each server keeps in ``disagreement``. It may also name a server that
must replace its database.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace

import structlog

from oned.base.errors import DatabaseDamaged, StorageError
from oned.node.connections import Connections, is_bound
from oned.node.database_jobs import DatabaseJobs
from oned.node.digests import Judgement, judge
from oned.node.replica import Replica
from oned.node.steps import Steps
from oned.node.transport.codec import DigestReply, DigestRequest, DigestVerdict
from oned.node.transport.links import Link
from oned.raft.types import NO_SERVER, Index, Reign, ServerId
from oned.raft.writes import Write
from oned.storage import tables
from oned.storage.applying import Applied
from oned.storage.digests import Range, ReadBack

SHARE = 0.02
"""Maximum share of one core spent on digests, measured in wall time."""

ANSWER_SECONDS = 2.0
"""How long the leader waits for digests, and a server for the index that it was asked for."""

SETTLE_SECONDS = 1.0
"""A new leader waits this long, so that digests do not slow down the calls that waited for it."""

MARGINS = (0, 16, 128, 1024)
"""How far ahead of the log to set the index, in successive attempts. A busy log needs more."""

AWAITED_MAX = 8
"""Maximum requests waiting for their index. A leader sends one at a time."""


_log = structlog.get_logger()


@dataclass(slots=True)
class _Round:
    """One digest request from the leader, and its replies."""

    number: int
    asked: frozenset[ServerId]
    digests: dict[ServerId, str] = field(default_factory=dict)
    is_over: asyncio.Event = field(default_factory=asyncio.Event)

    def take(self, server: ServerId, digest: str) -> None:
        """Record an asked server's digest, and set ``is_over`` once all have answered."""
        if server in self.asked:
            self.digests[server] = digest
            if self.digests.keys() == self.asked:
                self.is_over.set()


@dataclass(frozen=True, slots=True)
class _Awaited:
    """A request whose index is not applied yet. ``link`` is None for a local request."""

    request: DigestRequest
    link: Link | None
    expires: float


class CorruptionCheck:
    """Answers digest requests and, on the leader, runs the comparisons.

    Args:
        pass_seconds: the minimum duration of a pass over all tables; 0 disables the check.
        database_failed: called for a database that cannot be read, or must be replaced.

    Attributes:
        disagreement: describes the current mismatch; empty if there is none.
    """

    def __init__(
        self,
        replica: Replica,
        connections: Connections,
        steps: Steps,
        jobs: DatabaseJobs,
        *,
        pass_seconds: float,
        database_failed: Callable[[StorageError], None],
    ) -> None:
        self._replica = replica
        self._connections = connections
        self._steps = steps
        self._jobs = jobs
        self._pass_seconds = pass_seconds
        self._now = steps.now
        self._database_failed = database_failed
        self.disagreement = ""
        self._awaited: list[_Awaited] = []
        self._round = _Round(0, frozenset())
        self._range: Range | None = None
        self._is_comparing = self._has_mismatch = False
        self._ranges = 0
        self._ranges_before = len(tables.REPLICATED)
        self._next = self._cost = 0.0
        self._reign: Reign | None = None

    # --- as any server ---------------------------------------------------------------------

    def write(self, write: Write) -> Applied:
        """Commit a write to the store, and return what it applied.

        The write is split at each index for which a digest was requested, to open a read snapshot
        there.
        """
        store = self._replica.store
        applied = Applied()
        for index in sorted({awaited.request.index for awaited in self._awaited}):
            if store.state.applied < index < write.apply_to:
                applied.add(store.write(replace(write, apply_to=index)))
                self._reached()
                write = Write(None, None, (), write.apply_to, ())
        applied.add(store.write(write))
        self._reached()
        return applied

    def received(self, link: Link, frame: DigestRequest | DigestReply | DigestVerdict) -> None:
        """Record a digest reply, queue a request, or carry out a verdict.

        A verdict replaces this server's database or sets ``disagreement``. Requests and verdicts
        are accepted only from the leader.
        """
        core = self._replica.core
        member = core.configuration.named(link.name)
        if member is None or link.refused:
            return
        if isinstance(frame, DigestReply):
            if frame.number == self._round.number:
                self._round.take(member.server_id, frame.digest)
        elif frame.term == core.term and member.server_id == core.leader_id:
            if isinstance(frame, DigestRequest):
                self._wait_for(frame, link)
            elif frame.replace == core.server_id:
                self._replace_database(frame.text)
            else:
                self._note(frame.text)

    def _wait_for(self, request: DigestRequest, link: Link | None) -> None:
        """Queue a digest request, to be answered as soon as its index is applied.

        The request is dropped if too many are waiting. ``link`` is None for the leader's own.
        """
        if len(self._awaited) < AWAITED_MAX:
            expires = self._now() + ANSWER_SECONDS
            self._awaited.append(_Awaited(request, link, expires))
            self._reached()

    def _reached(self) -> None:
        """Answer the queued requests whose index is applied, and drop the expired ones.

        A request whose index was already passed gets an empty digest.
        """
        if not self._awaited:
            return
        now = self._now()
        applied = self._replica.store.state.applied
        due = [awaited for awaited in self._awaited if awaited.request.index <= applied]
        self._awaited = [
            awaited
            for awaited in self._awaited
            if awaited.request.index > applied and now < awaited.expires
        ]
        for awaited in due:
            if awaited.request.index == applied and self._replica.core.initialised:
                self._steps.spawn(self._answer(awaited, self._replica.store.read_back()))
            else:
                self._reply(awaited, "")

    async def _answer(self, awaited: _Awaited, back: ReadBack) -> None:
        """Compute the requested digest from the read snapshot ``back``, and reply with it.

        Nothing is sent after a storage error.
        """
        request = awaited.request
        which = Range(request.table, request.after, request.until)
        with suppress(StorageError):  # recovery handles it
            self._reply(awaited, await self._read(back, lambda: back.digest(which)))

    async def _read[Found](self, back: ReadBack, work: Callable[[], Found]) -> Found:
        """Run ``work`` in a thread, close ``back``, and record the time taken.

        Raises:
            StorageError: the database failed; recovery has been notified.
        """

        def timed() -> Found:
            """Return the result of ``work``, add its duration to ``_cost``, and close ``back``."""
            with back:
                started = self._now()
                try:
                    return work()
                finally:
                    self._cost += self._now() - started

        try:
            return await self._jobs.beside(timed)
        except StorageError as error:
            self._database_failed(error)
            raise

    def _reply(self, awaited: _Awaited, digest: str) -> None:
        """Send a digest to the leader, or record it in the current round for a local request."""
        reply = DigestReply(awaited.request.number, digest)
        if awaited.link is not None:
            awaited.link.send(reply)
        elif reply.number == self._round.number:
            self._round.take(self._replica.core.server_id, digest)

    def _replace_database(self, why: str) -> None:
        """Report this server's database as damaged, so that recovery replaces it."""
        self._database_failed(DatabaseDamaged(why))

    def _note(self, text: str) -> None:
        """Set ``disagreement`` to ``text``, and log a change. "" means that the servers agree."""
        if text != self.disagreement:
            self.disagreement = text
            if text:
                _log.error("the servers' databases differ", found=text)
            else:
                _log.info("the servers' databases agree again")

    # --- as the leader ---------------------------------------------------------------------

    def reconcile(self, now: float) -> None:
        """Start the next comparison if it is due. Called while this server leads."""
        core = self._replica.core
        if (reign := self._replica.reign) != self._reign:
            self._reign, self._next = reign, max(self._next, now + SETTLE_SECONDS)
        is_wanted = self._pass_seconds > 0 and len(core.voters) > 1
        if is_wanted and now >= self._next and not self._is_comparing:
            self._is_comparing = True
            self._steps.spawn(self._compare_next())

    async def _compare_next(self) -> None:
        """Compare the next range, and set the time at which the next comparison is due.

        If too few servers answer, that comparison retries the same range.
        """
        started = self._now()
        self._cost = 0.0
        pause = self._pass_seconds / self._ranges_before
        try:
            back = self._replica.store.read_back()
            which = await self._read(back, lambda: back.following(self._range))
            if await self._compare(which):
                self._proceed(which)
                pause = max(pause, self._cost / SHARE)
        except StorageError:
            pass  # recovery handles it
        finally:
            self._next = started + pause
            self._is_comparing = False

    def _leads(self) -> bool:
        """Whether this server still leads. Leadership may be lost while waiting for replies."""
        return self._replica.core.is_leading and self._replica.core.serving

    def _proceed(self, which: Range) -> None:
        """Record that the range ``which`` is compared, so that the next comparison takes the
        following one.

        After the last range of all tables, clear the mismatch report on all servers if this pass
        found no mismatch.
        """
        self._range, self._ranges = which, self._ranges + 1
        if which.is_last:
            self._ranges_before = self._ranges
            self._ranges = 0
            if not self._has_mismatch and self._leads():
                self._broadcast_report("")
            self._has_mismatch = False

    async def _compare(self, which: Range) -> bool:
        """Compare one range across the voters, and return True if enough of them answered.

        A mismatch that a second request confirms is repaired or reported by ``_act_on_mismatch``.
        """
        result = await self._ask(which)
        if result is not None and result[1].differing:
            second_result = await self._ask(which)  # rule out a transient read error
            if second_result is not None and second_result[1] == result[1] and self._leads():
                self._has_mismatch = True
                self._act_on_mismatch(which, *second_result)
        return result is not None

    async def _ask(self, which: Range) -> tuple[Index, Judgement] | None:
        """Ask the connected voters for a range's digest, and compare their answers.

        If too few can answer because some had passed the chosen log index, retry with a later one.

        Returns:
            The log index and the judgement; None if too few answered or leadership was lost.
        """
        for margin in MARGINS:
            core = self._replica.core
            if not self._leads():
                return None
            links = {
                member.server_id: link
                for member in core.configuration.members
                if member.voter
                if (link := self._connections.link(member.name)) is not None
                if is_bound(link, member)
            }
            index = Index(core.log.last_index + margin)
            number = self._round.number + 1
            self._round = _Round(number, frozenset(links) | {core.server_id})
            request = DigestRequest(core.term, number, index, *which)
            for link in links.values():
                link.send(request)
            self._wait_for(request, None)
            with suppress(TimeoutError):
                async with asyncio.timeout(ANSWER_SECONDS):
                    await self._round.is_over.wait()
            digests = {server: digest for server, digest in self._round.digests.items() if digest}
            judgement = judge(digests, core.voters)
            if judgement is not None:
                return index, judgement
            if all(self._round.digests.values()):
                break  # nobody was past the index, and a quiet zone would never reach a later one
        return None

    def _act_on_mismatch(self, which: Range, index: Index, judgement: Judgement) -> None:
        """Report a confirmed mismatch, and have at most one server replace its database.

        If no majority agrees, none is replaced. If this leader differs from the majority, it
        replaces its own. Otherwise one differing follower is told to, but only while all members
        are voters.
        """
        core = self._replica.core
        where = f"table {which.table} at log entry {index}"
        names = {member.server_id: member.name for member in core.configuration.members}
        who = ", ".join(sorted(names[server] for server in judgement.differing if server in names))
        if not judgement.has_majority:
            self._broadcast_report(
                f"No majority of the servers holds the same in {where}: {who} differ"
            )
            return
        text = f"{who} differs in {where} from a majority of the servers"
        _log.error("a database is corrupt", servers=who, table=which.table, index=index)
        if core.server_id in judgement.differing:
            self._replace_database(text)
            return
        self._broadcast_report(text)
        if all(member.voter for member in core.configuration.members):
            self._send(DigestVerdict(core.term, min(judgement.differing), text))

    def _broadcast_report(self, text: str) -> None:
        """Set the mismatch report on all servers."""
        self._note(text)
        self._send(DigestVerdict(self._replica.core.term, NO_SERVER, text))

    def _send(self, verdict: DigestVerdict) -> None:
        """Send a verdict to every connected member."""
        for member in self._replica.core.configuration.members:
            link = self._connections.link(member.name)
            if link is not None:
                link.send(verdict)
