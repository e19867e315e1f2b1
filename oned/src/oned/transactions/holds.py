"""What a call has to itself until its change is queued: a row, and room for a large change."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Self

from oned.errors import Busy
from oned.model.access.callers import Caller
from oned.model.tables.rows import Key
from oned.template.headroom import ceiling
from oned.transactions.budget import Budget
from oned.transactions.pending import Pending
from oned.transactions.throttle import Throttle

CHANGE_MAX = 2 * 2**20
"""Characters of one change: a whole request's template, and what an object has beside it.

An entry of the log is sent to other servers in one frame, and a frame has a limit, too.
"""

OVERSIZED_CHANGE_MAX = 15 * 2**20
"""The same for objects that release 0.1 stored: at four bytes a character it fits in a frame."""

LARGE_CHANGE = 4 * 1024
"""From here on a change counts as large: even a small request can write a large object again."""

LARGE_CHANGES = 24 * 2**20
"""Characters of large changes that wait or are in flight."""

LARGE_CHANGES_EACH = 12 * 2**20
"""The same for one user."""

IN_FLIGHT = CHANGE_MAX
"""Characters of large changes in flight: servers and their disks take them all at once."""


def change_limit(stored: Iterable[int]) -> int:
    """Return the characters that a change may have, given the sizes of the values that it read.

    Only release 0.1 can have stored a value above ``CHANGE_MAX``. It must stay writable.
    """
    room = sum(ceiling(size, CHANGE_MAX) for size in stored if size > CHANGE_MAX)
    return min(room, OVERSIZED_CHANGE_MAX) or CHANGE_MAX


class WriteBudget:
    """What large changes may use of memory and disks: few are in flight, and not too many wait."""

    def __init__(self) -> None:
        self._all = Budget(LARGE_CHANGES, LARGE_CHANGES_EACH)
        self._in_flight = Budget(IN_FLIGHT, IN_FLIGHT)

    def try_take(self, uid: int, size: int) -> bool:
        """Take room if it is free now."""
        if not self._all.try_take(uid, size):
            return False
        if not (is_free := self._in_flight.try_take(uid, size)):
            self._all.give(uid, size)
        return is_free

    async def take(self, uid: int, size: int) -> None:
        """Wait for room; give it back with ``give``.

        Raises:
            Busy: too many wait, each of which holds all of its call.
        """
        if not self._all.try_take(uid, size):
            raise Busy("too many large changes wait already, try again")
        try:
            await self._in_flight.take(uid, size)
        except BaseException:
            self._all.give(uid, size)
            raise

    def give(self, uid: int, size: int) -> None:
        """It is used no longer."""
        self._in_flight.give(uid, size)
        self._all.give(uid, size)


class Hold:
    """One call's, for ``with``.

    Attributes:
        row: that only this call decides on.
        size: characters that its change may have.
        is_throttled: it must be admitted before it makes a bulk write.
    """

    def __init__(
        self, pending: Pending, room: WriteBudget, throttle: Throttle, caller: Caller
    ) -> None:
        self.is_throttled = not caller.is_admin
        self.row: Key | None = None
        self.size = LARGE_CHANGE
        self._pending = pending
        self._room = room
        self._throttle = throttle
        self._caller = caller
        self._uid = caller.uid

    async def admit(self, size: int) -> None:
        """Return once a bulk write may be decided. Nothing is held meanwhile.

        Raises:
            Failure: it has waited too long.
        """
        self.release()
        await self._throttle.admit(self._caller, size)
        self.is_throttled = False

    async def wait_for(self, row: Key) -> None:
        """Return once a change of ``row`` is applied, and it is this call's turn to decide on it.

        Raises:
            Busy: too many calls wait.
        """
        self._leave_row()
        await self._pending.turn(row)
        self.row = row

    def try_room(self, size: int) -> bool:
        """Whether a change may have so many characters without waiting, and being decided again."""
        if size > self.size:
            self._give_room()
            if self._room.try_take(self._uid, size):
                self.size = size
        return size <= self.size

    async def make_room(self, size: int) -> None:
        """Return once a change may have so many characters. The row is not held meanwhile.

        Raises:
            Busy: too many calls wait.
        """
        self.release()
        await self._room.take(self._uid, size)
        self.size = size

    def keep_room(self, change: asyncio.Future[None]) -> None:
        """Keep the room until ``change`` has an outcome, even if the call is cancelled."""
        uid, size, self.size = self._uid, self.size, LARGE_CHANGE
        if size > LARGE_CHANGE:
            change.add_done_callback(lambda _: self._room.give(uid, size))

    def release(self) -> None:
        """Hold nothing any more."""
        self._leave_row()
        self._give_room()

    def _leave_row(self) -> None:
        if self.row is not None:
            self._pending.leave(self.row)
            self.row = None

    def _give_room(self) -> None:
        if self.size > LARGE_CHANGE:
            self._room.give(self._uid, self.size)
            self.size = LARGE_CHANGE

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()
