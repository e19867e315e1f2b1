"""Tracks linearizable reads until they can be served.

On a leader, a read waits until a quorum has answered a round of heartbeats. On a follower, an
*index read* waits until the leader's commit index is applied locally. A *read ticket* identifies
the request for that index, which several reads may share.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from oned.base.errors import Busy, NotLeader
from oned.raft.leader_state import Leadership
from oned.raft.reads import Reads
from oned.raft.types import Index

MAX_READS = 4096
"""Maximum number of waiting reads; further ones are refused as busy."""

READ_SECONDS = 5.0
"""The timeout of a read barrier, after which the client may try another server."""

_UNCONFIRMED = partial(NotLeader, "no leader confirms what is true now")
_CHANGED = partial(NotLeader, "this server's part in the zone has changed")


@dataclass(slots=True)
class _Read:
    """A read that waits until a quorum has answered ``round`` and ``index`` is applied."""

    round: int
    index: Index
    done: asyncio.Future[None]


@dataclass(slots=True)
class _IndexReads:
    """The reads on a follower that share a ticket (``oned.raft.reads``), and their timeout."""

    waiting: list[asyncio.Future[None]]
    timer: asyncio.TimerHandle


class PendingReads:
    """Reads that wait for a heartbeat round on a leader, or for the read index on a follower."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._reads: list[_Read] = []
        self._index_reads: dict[int, _IndexReads] = {}
        self._index_count = 0

    def add(self, number: int, index: Index) -> asyncio.Future[None]:
        """Register a leader's read, and return a future that is done when it may be served.

        That is when a quorum has answered heartbeat round ``number``, and ``index`` is applied. The
        future fails if leadership is lost.

        Raises:
            Busy: too many reads are waiting.
        """
        done = self._new_read()
        self._reads.append(_Read(number, index, done))
        return done

    def add_index_read(self, ticket: int) -> asyncio.Future[None]:
        """Register a follower's read, and return a future that is done when it may be served.

        The future fails if the leader does not answer. It fails with ``TimeoutError`` when the
        first read with this ticket has waited for ``READ_SECONDS``.

        Raises:
            Busy: too many reads are waiting.
        """
        done = self._new_read()
        if ticket not in self._index_reads:
            timer = self._loop.call_later(READ_SECONDS, self._end, ticket, TimeoutError)
            self._index_reads[ticket] = _IndexReads([], timer)
        self._index_reads[ticket].waiting.append(done)
        self._index_count += 1
        return done

    def _new_read(self) -> asyncio.Future[None]:
        """Return a new future for a read, or raise ``Busy`` if too many reads are waiting."""
        if len(self._reads) + self._index_count >= MAX_READS:
            raise Busy("too many reads wait already, try again")
        return self._loop.create_future()

    def release(self, leadership: Leadership | None, applied: Index) -> None:
        """Release each of the leader's reads whose heartbeat round is answered and whose index is
        applied.

        If ``leadership`` is None, they all fail with ``NotLeader``. Index reads are not affected.
        """
        if not self._reads:
            return
        waiting = self._reads
        self._reads = []
        for read in waiting:
            if read.done.done():
                continue
            if leadership is None:
                read.done.set_exception(NotLeader("leadership was lost"))
            elif leadership.quorum_round >= read.round and applied >= read.index:
                read.done.set_result(None)
            else:
                self._reads.append(read)

    def release_index_reads(self, reads: Reads) -> None:
        """Release or fail a follower's reads that have an outcome."""
        for ticket in list(self._index_reads):
            if (outcome := reads.outcome(ticket)) is not None:
                self._end(ticket, None if outcome else _UNCONFIRMED)

    def _end(self, ticket: int, error: Callable[[], Exception] | None) -> None:
        """Remove the reads with this ticket, and release them, or fail them with ``error()``."""
        reads = self._index_reads.pop(ticket)
        reads.timer.cancel()
        self._index_count -= len(reads.waiting)
        for done in reads.waiting:
            if done.done():
                continue
            if error is None:
                done.set_result(None)
            else:
                done.set_exception(error())

    def fail(self) -> None:
        """Fail all waiting reads with ``NotLeader``, as after a role change or a restart."""
        reads = self._reads
        self._reads = []
        for read in reads:
            if not read.done.done():
                read.done.set_exception(_CHANGED())
        for ticket in list(self._index_reads):
            self._end(ticket, _CHANGED)
