"""The row lock and the memory reservation that a call holds while it writes.

A large change must reserve its size, in characters, from the ``WriteBudget``. The row lock is held
until the change is queued, and the reservation until the change has an outcome.

A ``Hold`` manages both for one call, and releases them when its ``with`` block ends.
"""

import asyncio
from collections.abc import Iterable
from typing import Self

from oned.base.errors import Busy
from oned.model.access.callers import Caller
from oned.model.tables.entry import Statement
from oned.model.tables.rows import Key
from oned.model.tables.table import BY_KEY, Table
from oned.template.sizes import ceiling
from oned.transactions.budget import Budget
from oned.transactions.row_locks import NO_TICKET, Pending
from oned.transactions.shares import Payer
from oned.transactions.throttle import Throttle, characters

CHANGE_MAX = 2 * 2**20
"""Maximum characters of one change: a full-size template plus the rest of its object.

A log entry must fit into one frame of the peer protocol.
"""

OVERSIZED_CHANGE_MAX = 15 * 2**20
"""The limit for objects that are already larger. At four bytes a character it fits a frame."""

LARGE_CHANGE = 4 * 1024
"""Larger changes need a reservation. Even a small request can rewrite a large object."""

LARGE_CHANGES = 24 * 2**20
"""Characters of large changes that wait or are in flight."""

LARGE_CHANGES_EACH = 12 * 2**20
"""One user's share of ``LARGE_CHANGES``."""

IN_FLIGHT = CHANGE_MAX
"""Maximum characters of large changes in flight, which servers write in one batch."""


def change_limit(stored: Iterable[int], statements: Iterable[Statement] = ()) -> int:
    """Return the most characters that a call may write.

    ``stored`` has the sizes of the values it read. The rows of history among its ``statements``
    come on top of the limit.

    The limit is ``CHANGE_MAX``, unless one of those values is larger. Such a value can no longer be
    created, but must stay writable, so the limit then grows, up to ``OVERSIZED_CHANGE_MAX``.
    """
    room = sum(ceiling(size, CHANGE_MAX) for size in stored if size > CHANGE_MAX)
    history = sum(
        characters(statement.parameters)
        for statement in statements
        if isinstance(table := BY_KEY.get(statement.sql), Table) and table.is_history
    )
    return min((room or CHANGE_MAX) + history, OVERSIZED_CHANGE_MAX)


class WriteBudget:
    """Limits the total size of large changes that are in flight or waiting."""

    def __init__(self) -> None:
        self._all = Budget(LARGE_CHANGES, LARGE_CHANGES_EACH)
        self._in_flight = Budget(IN_FLIGHT, IN_FLIGHT)

    def try_take(self, payer: Payer, size: int) -> bool:
        """Reserve ``size`` and return True, if that is possible without waiting."""
        if not self._all.try_take(payer, size):
            return False
        if not (is_free := self._in_flight.try_take(payer.uid, size)):
            self._all.give(payer, size)
        return is_free

    async def take(self, payer: Payer, size: int) -> None:
        """Wait until ``size`` is reserved. Release it with ``give``.

        Raises:
            Busy: too many large changes are already waiting in memory.
        """
        if not self._all.try_take(payer, size):
            raise Busy("too many large changes wait already, try again")
        try:
            await self._in_flight.take(payer.uid, size)
        except BaseException:
            self._all.give(payer, size)
            raise

    def give(self, payer: Payer, size: int) -> None:
        """Release a reservation."""
        self._in_flight.give(payer.uid, size)
        self._all.give(payer, size)


class Hold:
    """Context manager for the row lock and write budget of one call.

    Attributes:
        row: the row that this call has locked.
        ticket: its position in the queue of any row; lower goes first.
        size: characters reserved for its change.
        is_throttled: it must be admitted before it makes a bulk write.
    """

    def __init__(
        self, pending: Pending, budget: WriteBudget, throttle: Throttle, caller: Caller
    ) -> None:
        self.is_throttled = not caller.is_admin
        self.row: Key | None = None
        self.ticket = NO_TICKET
        self.size = LARGE_CHANGE
        self._pending = pending
        self._budget = budget
        self._throttle = throttle
        self._caller = caller

    @property
    def _payer(self) -> Payer:
        """The user and group to which the reservation is charged."""
        return Payer.of(self._caller)

    async def admit(self, size: int) -> None:
        """Release the row lock and the reservation, and wait until the rate limit allows a large
        write.

        ``size`` is the write's estimated characters. The call is not throttled again afterwards.

        Raises:
            Failure: the wait has timed out.
        """
        self.release()
        await self._throttle.admit(self._caller, size)
        self.is_throttled = False

    async def wait_for(self, row: Key) -> None:
        """Release any row lock, wait until ``row`` has no pending change, and lock it.

        Raises:
            Busy: too many calls wait.
        """
        self._unlock_row()
        self.ticket = min(self.ticket, self._pending.new_ticket())
        await self._pending.turn(row, self.ticket)
        self.row = row

    def try_room(self, size: int) -> bool:
        """Try to have ``size`` characters reserved without waiting, and return True on success.

        A small change needs no reservation. On failure, any earlier reservation is released too:
        the caller must await ``make_room``, and run the handler again.
        """
        if size > self.size:
            self._release_reservation()
            if self._budget.try_take(self._payer, size):
                self.size = size
        return size <= self.size

    async def make_room(self, size: int) -> None:
        """Release the row lock and any reservation, and wait until ``size`` characters are
        reserved.

        Raises:
            Busy: too many large changes are already waiting.
        """
        self.release()
        await self._budget.take(self._payer, size)
        self.size = size

    def keep_room(self, change: asyncio.Future[None]) -> None:
        """Keep the reservation until ``change`` has an outcome, even if the call is cancelled."""
        size = self.size
        self.size = LARGE_CHANGE
        if size > LARGE_CHANGE:
            change.add_done_callback(lambda _: self._budget.give(self._payer, size))

    def release(self) -> None:
        """Release the row lock and the reservation."""
        self._unlock_row()
        self._release_reservation()

    def _unlock_row(self) -> None:
        if self.row is not None:
            self._pending.leave(self.row)
            self.row = None

    def _release_reservation(self) -> None:
        if self.size > LARGE_CHANGE:
            self._budget.give(self._payer, self.size)
            self.size = LARGE_CHANGE

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self.row is not None or self.size > LARGE_CHANGE:
            self.release()
