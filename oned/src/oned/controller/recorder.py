"""Commits the results of orders. Results for VMs that arrive together share a log entry.

An *order* is a stored action for a host, such as a boot. Committing its result *closes* it.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from itertools import count

from oned.agent.protocol import Result
from oned.controller.tasks import Tasks
from oned.errors import Busy
from oned.model.calls.call import Call
from oned.model.tables.orders import OpenOrder
from oned.resources.reactions import results
from oned.resources.vms.model import Vm
from oned.transactions.changes import Changes

BATCH = 16
ATTEMPTS = 3
"""A batch that conflicts with other changes more often than this is split into single results."""


class _Batch:
    """Orders and their results, to be committed in one log entry."""

    def __init__(self) -> None:
        self.answered: list[tuple[OpenOrder, Result]] = []
        self.ended = asyncio.Event()
        self.is_committed = False


class Recorder:
    """Collects results for one turn of the event loop, so that a lone result is not delayed."""

    def __init__(self, changes: Changes, tasks: Tasks) -> None:
        self._changes = changes
        self._tasks = tasks
        self._open: _Batch | None = None

    async def record(self, row: OpenOrder, result: Result) -> None:
        """Commit an order's result, which closes the order.

        Those of VMs are batched if possible.
        """
        if row.kind == Vm.KIND.root:
            batch = self._open
            if batch is None or len(batch.answered) == BATCH:
                batch = self._open = _Batch()
                self._tasks.start(batch, partial(self._commit, batch))
            batch.answered.append((row, result))
            await batch.ended.wait()
            if batch.is_committed:
                return
        await self._changes.decide(results.finish, row, result)

    async def _commit(self, batch: _Batch) -> None:
        """Try to commit a batch in one transaction, then wake its waiters.

        Errors are suppressed: ``batch.is_committed`` tells whether it succeeded.
        """
        if self._open is batch:
            self._open = None
        attempts = count(1)

        def finish_all(call: Call) -> None:
            """Apply all results of the batch, or raise ``Busy`` after ``ATTEMPTS`` conflicts."""
            if next(attempts) > ATTEMPTS:
                raise Busy("the batch conflicts with other changes")
            results.finish_all(call, batch.answered)

        # After any error each result is tried alone, and only the one at fault reports it.
        with suppress(Exception):
            await self._changes.decide(finish_all)
            batch.is_committed = True
        batch.ended.set()
