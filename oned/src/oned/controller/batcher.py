"""Lets concurrent decisions of one kind share a log entry."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count

from oned.base.errors import Busy
from oned.controller.tasks import Tasks
from oned.model.calls.call import Call
from oned.transactions.changes import Changes

ATTEMPTS = 3
"""A batch that conflicts with other changes more often than this is split."""


class _Batch[T]:
    """The items of one log entry."""

    def __init__(self) -> None:
        self.items: list[T] = []
        self.is_complete = asyncio.Event()
        self.ended = asyncio.Event()
        self.is_committed = False


class Batcher[T]:
    """Gathers items for ``seconds``, and has ``decision`` store up to ``most`` of them at once."""

    def __init__(
        self,
        changes: Changes,
        tasks: Tasks,
        decision: Callable[[Call, Sequence[T]], None],
        *,
        most: int,
        seconds: float,
    ) -> None:
        self._changes = changes
        self._tasks = tasks
        self._decision = decision
        self._most = most
        self._seconds = seconds
        self._open: _Batch[T] | None = None

    async def commit(self, items: Sequence[T], *, expected: int | None = None) -> None:
        """Store at most ``most`` items, and wait until they are applied.

        The batch waits no longer once it has ``expected`` items. If it fails, these items are
        decided alone, so that only the caller at fault gets the error.
        """
        batch = self._open
        if batch is None or len(batch.items) + len(items) > self._most:
            if batch:
                batch.is_complete.set()
            batch = self._open = _Batch()
            self._tasks.start(batch, partial(self._commit, batch))
        batch.items += items
        if len(batch.items) >= min(self._most, self._most if expected is None else expected):
            batch.is_complete.set()
        await batch.ended.wait()
        if not batch.is_committed:
            await self._changes.decide(self._decision, items)

    async def _commit(self, batch: _Batch[T]) -> None:
        """Wait for a batch's items, try to commit them together, and wake its callers."""
        if not batch.is_complete.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(self._seconds):
                    await batch.is_complete.wait()
        if self._open is batch:
            self._open = None
        attempts = count(1)

        def decide_all(call: Call) -> None:
            """Store all items, or raise ``Busy`` after ``ATTEMPTS`` conflicts."""
            if next(attempts) > ATTEMPTS:
                raise Busy("the batch conflicts with other changes")
            self._decision(call, batch.items)

        with suppress(Exception):
            await self._changes.decide(decide_all)
            batch.is_committed = True
        batch.ended.set()
