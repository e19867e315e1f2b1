"""What changes in flight touch, so that no decision rests on what is about to change.

A call that read such a row waits until it has changed, and is decided again. Those that wait for
one row take turns, in the order in which they came: each has the row to itself while it decides,
which takes no await, and leaves it to the next unless it changes the row, too.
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
    """A row or a table that is about to change, or that belongs to a call which decides.

    Attributes:
        count: by how many.
        waiting: whose turn it is then.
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
        """One of ``keys`` that is about to change; ``mine`` belongs to who asks."""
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
        """Wait until ``key`` has changed and belongs to the caller, who gives it back by ``leave``.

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
                self.leave(key)  # it was given to us in the very moment
            elif turn in waiting:  # unless `leave` has skipped it already
                waiting.remove(turn)
            raise
        finally:
            self._waiting -= 1

    def leave(self, key: Key) -> None:
        """It has changed, or belongs to nobody any more: the next may decide."""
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
