"""Tracks the rows that changes in flight touch, so that no decision uses outdated data.

A call that reads such a row waits for the change and is decided again. Waiters lock the row in
order of arrival. Each decides without awaiting, then passes the lock on unless it changed the row.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass, field

from oned.errors import Busy
from oned.model.tables.rows import Key

WAITING_MAX = 4096
"""Calls that may wait for rows; further ones are refused as busy."""


@dataclass(slots=True)
class _Touched:
    """A row or table that has a pending change or is locked by a call.

    Attributes:
        count: number of changes and calls that hold it.
        waiting: the calls queued for it.
    """

    count: int = 0
    waiting: deque[asyncio.Future[None]] = field(default_factory=deque)


class Pending:
    """The rows that changes in flight touch."""

    def __init__(self, waiting_max: int = WAITING_MAX) -> None:
        self._touched: dict[Key, _Touched] = {}
        self._waiting_max = waiting_max
        self._waiting = 0

    def first(self, keys: Collection[Key], *, mine: Key | None) -> Key | None:
        """Return the first busy key, ignoring the caller's own lock on ``mine``."""
        if self._touched:
            for key in keys:
                touched = self._touched.get(key)
                if touched is not None and (key != mine or touched.count > 1):
                    return key
        return None

    def touch(self, keys: Collection[Key], change: asyncio.Future[None]) -> None:
        """Remember what a change touches until it has an outcome, even if the call is cancelled."""
        for key in keys:
            if key not in self._touched:
                self._touched[key] = _Touched()
            self._touched[key].count += 1
        change.add_done_callback(lambda _: self._release(keys, change))

    def _release(self, keys: Collection[Key], change: asyncio.Future[None]) -> None:
        if not change.cancelled():
            change.exception()  # its caller may be gone, and asyncio would log it as an error
        for key in keys:
            self.leave(key)

    async def turn(self, key: Key) -> None:
        """Wait until ``key`` is free, and lock it. Release it with ``leave``.

        Raises:
            Busy: too many calls wait.
        """
        if self._waiting >= self._waiting_max:
            raise Busy("too many calls wait for objects")
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        waiting = self._touched[key].waiting
        waiting.append(turn)
        self._waiting += 1
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled():
                self.leave(key)  # granted just before the cancellation
            elif turn in waiting:  # unless `leave` has skipped it already
                waiting.remove(turn)
            raise
        finally:
            self._waiting -= 1

    def leave(self, key: Key) -> None:
        """Release one hold on ``key``. After the last one, wake the next waiter."""
        touched = self._touched[key]
        touched.count -= 1
        if touched.count:
            return
        while touched.waiting:
            turn = touched.waiting.popleft()
            if not turn.done():
                touched.count = 1
                turn.set_result(None)
                return
        del self._touched[key]

    def __len__(self) -> int:
        return len(self._touched)
