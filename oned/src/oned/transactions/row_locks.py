"""Tracks the rows that changes in flight touch, so that no decision uses outdated data.

A call that reads such a row waits for the change and is decided again. Waiters lock the row in
order of arrival. Each decides without awaiting, then passes the lock on unless it changed the row.

A call keeps its ticket when it moves to another row's queue, and ignores the locks of later calls.
Otherwise, calls that need the same two rows would keep sending each other to the back.

A ``Key`` identifies a row or a table, and is pending while a change of it is being replicated. An
*arrival ticket* is a call's number in the order of arrival.
"""

import asyncio
import math
from bisect import insort
from collections.abc import Collection, Hashable, Iterable
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from operator import itemgetter

from oned.base.errors import Busy
from oned.model.tables.rows import Key

WAITING_MAX = 4096
"""Calls that may wait for rows; further ones are refused as busy."""

NO_TICKET = math.inf
"""The ticket of a call that has not waited yet."""


@dataclass(slots=True)
class _Queue:
    """The calls that wait for one row or table.

    Attributes:
        holder: the ticket of the call that has the lock, if any.
        waiting: the other calls, ordered by ticket.
    """

    holder: float | None = None
    waiting: list[tuple[float, asyncio.Future[None]]] = field(default_factory=list)


class Pending:
    """The rows that changes in flight touch."""

    def __init__(self, waiting_max: int = WAITING_MAX) -> None:
        self._changes: dict[Key, int] = {}
        self._queues: dict[Key, _Queue] = {}
        self._conflicts: dict[Hashable, Key] = {}
        self._tickets = count()
        self._waiting_max = waiting_max
        self._waiting = 0

    def new_ticket(self) -> int:
        """Return the next queue number. Calls with lower numbers get a lock first."""
        return next(self._tickets)

    def first(self, keys: Iterable[Key], *, ticket: float) -> Key | None:
        """Return the first key that has a pending change, or is locked by an earlier call."""
        changes = self._changes
        queues = self._queues
        for key in keys:
            if key in changes:
                return key
            if queues and key in queues:
                holder = queues[key].holder
                if holder is not None and holder < ticket:
                    return key
        return None

    @property
    def has_queues(self) -> bool:
        """Whether any call holds or awaits a row lock."""
        return bool(self._queues)

    def note_conflict(self, kind: Hashable, key: Key) -> None:
        """Remember that a call had to wait for ``key``, so that similar calls can queue there
        directly.

        ``kind`` is a value that similar calls share. All such hints are dropped when there are too
        many.
        """
        if len(self._conflicts) >= self._waiting_max:
            self._conflicts.clear()
        self._conflicts[kind] = key

    def likely_conflict(self, kind: Hashable) -> Key | None:
        """Return the key that a similar call last waited for, if calls queue for it now; else None.

        ``kind`` is a value that similar calls share.
        """
        key = self._conflicts.get(kind)
        return key if key in self._queues else None

    def touch(self, keys: Collection[Key], change: asyncio.Future[None]) -> asyncio.Future[None]:
        """Mark ``keys`` as pending until ``change`` is done.

        Returns:
            A future that is done once the marks are removed. Cancelling it does not cancel the
            change.
        """
        changes = self._changes
        for key in keys:
            changes[key] = changes.get(key, 0) + 1
        ended = change.get_loop().create_future()
        change.add_done_callback(partial(self._release, keys, ended))
        return ended

    def _release(
        self, keys: Collection[Key], ended: asyncio.Future[None], change: asyncio.Future[None]
    ) -> None:
        """Remove a finished change's pending marks, wake waiters, and resolve ``ended``."""
        if not change.cancelled():
            change.exception()  # its caller may be gone, and asyncio would log it as an error
        for key in keys:
            if left := self._changes.pop(key) - 1:
                self._changes[key] = left
            elif key in self._queues:
                self._wake(key)
        if not ended.done():
            ended.set_result(None)

    async def turn(self, key: Key, ticket: float = 0) -> None:
        """Wait until ``key`` is free, and lock it. Release it with ``leave``.

        Raises:
            Busy: too many calls wait.
        """
        if self._waiting >= self._waiting_max:
            raise Busy("too many calls wait for objects")
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        waiting = self._queues.setdefault(key, _Queue()).waiting
        insort(waiting, (ticket, turn), key=itemgetter(0))
        self._waiting += 1
        self._wake(key)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled():
                self.leave(key)  # granted just before the cancellation
            elif (ticket, turn) in waiting:  # unless `_wake` has skipped it already
                waiting.remove((ticket, turn))
            raise
        finally:
            self._waiting -= 1

    def leave(self, key: Key) -> None:
        """Release the lock on ``key``."""
        self._queues[key].holder = None
        self._wake(key)

    def _wake(self, key: Key) -> None:
        """Give the lock to the next waiter, if the key is free."""
        queue = self._queues[key]
        if queue.holder is not None or key in self._changes:
            return
        while queue.waiting:
            ticket, turn = queue.waiting.pop(0)
            if not turn.done():
                queue.holder = ticket
                turn.set_result(None)
                return
        del self._queues[key]

    def __len__(self) -> int:
        """Count the keys that have a pending change, a lock or a waiter."""
        return len(self._changes.keys() | self._queues.keys())
