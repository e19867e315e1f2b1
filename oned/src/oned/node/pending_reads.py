"""Tracks linearizable reads until they can be served."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from oned.errors import Busy, NotLeader
from oned.raft.leader_state import Leadership
from oned.raft.reads import Reads
from oned.raft.types import Index

MAX_READS = 4096
"""Maximum number of waiting reads; further ones are refused as busy."""


@dataclass(slots=True)
class _Read:
    """A read that waits until a quorum has answered ``round`` and ``index`` is applied."""

    round: int
    index: Index
    done: asyncio.Future[None]


@dataclass(slots=True)
class _IndexRead:
    """A read on a follower, with the ticket of its read index request (``oned.raft.reads``)."""

    ticket: int
    done: asyncio.Future[None]


class PendingReads:
    """Reads that wait for a heartbeat round on a leader, or for the read index on a follower."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._reads: list[_Read] = []
        self._index_reads: list[_IndexRead] = []

    def add(self, number: int, index: Index) -> asyncio.Future[None]:
        """Wait for a round and an index; the future fails when leadership is lost.

        Raises:
            Busy: too many reads are waiting.
        """
        done = self._new_read()
        self._reads.append(_Read(number, index, done))
        return done

    def add_index_read(self, ticket: int) -> asyncio.Future[None]:
        """Wait until the leader's read index is applied.

        The future fails if the leader does not answer.

        Raises:
            Busy: too many reads are waiting.
        """
        done = self._new_read()
        self._index_reads.append(_IndexRead(ticket, done))
        return done

    def _new_read(self) -> asyncio.Future[None]:
        if len(self._reads) + len(self._index_reads) >= MAX_READS:
            raise Busy("too many reads wait already, try again")
        return self._loop.create_future()

    def release(self, leadership: Leadership | None, applied: Index) -> None:
        """Release the reads that are ready, or fail all if leadership was lost."""
        if not self._reads:
            return
        waiting, self._reads = self._reads, []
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
        if not self._index_reads:
            return
        waiting, self._index_reads = self._index_reads, []
        for read in waiting:
            if read.done.done():
                continue
            match reads.outcome(read.ticket):
                case True:
                    read.done.set_result(None)
                case False:
                    read.done.set_exception(NotLeader("no leader confirms what is true now"))
                case None:
                    self._index_reads.append(read)

    def fail(self) -> None:
        """Fail all waiting reads after a role change or restart."""
        reads: list[_Read | _IndexRead] = [*self._reads, *self._index_reads]
        self._reads, self._index_reads = [], []
        for read in reads:
            if not read.done.done():
                read.done.set_exception(NotLeader("this server's part in the zone has changed"))
