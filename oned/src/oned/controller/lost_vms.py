"""Marks the running VMs of lost hosts as UNKNOWN, in batches that span hosts.

Only one batch is under way at a time, so that many lost hosts do not delay the work of the others.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from oned.controller.tasks import Tasks
from oned.model.calls.call import Call
from oned.resources.vms.guest import monitoring
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause

BATCH = 32
"""The most VMs in one log entry."""


@dataclass(slots=True)
class _Request:
    """One call of ``mark``.

    Attributes:
        left: how many of its VMs have yet to be tried.
        ended: gets the first error, or None. It is cancelled together with the caller.
    """

    host_id: int
    left: int
    error: Exception | None = None
    ended: asyncio.Future[Exception | None] = field(default_factory=asyncio.Future)


type _Batch = Sequence[tuple[int, _Request]]
"""The IDs of VMs, each with its request."""


class LostVms:
    """A queue of VMs to mark, during one term."""

    def __init__(self, changes: Changes, tasks: Tasks) -> None:
        self._changes = changes
        self._tasks = tasks
        self._queue: deque[tuple[int, _Request]] = deque()

    async def mark(self, host_id: int) -> None:
        """Mark a host's running VMs as UNKNOWN, and wait until that is stored.

        If a VM fails, its error is raised after all others were tried. Cancelling this spares the
        VMs that are not decided yet.
        """
        if vms := self._changes.read(monitoring.suspects, host_id, None):
            request = _Request(host_id, len(vms))
            self._queue += [(oid, request) for oid in vms]
            if self not in self._tasks:
                self._tasks.start(self, self._run)
            if error := await request.ended:
                raise error

    async def _run(self) -> None:
        """Commit batches until the queue is empty, and end each request after its last VM."""
        while self._queue:
            batch = [self._queue.popleft() for _ in range(min(BATCH, len(self._queue)))]
            await self._commit(batch)
            for _, request in batch:
                request.left -= 1
                if not request.left and not request.ended.cancelled():
                    request.ended.set_result(request.error)

    async def _commit(self, batch: _Batch) -> None:
        """Mark VMs in one log entry, or else each half separately.

        So only a VM that fails by itself stays unmarked. Its request keeps the error.
        """
        await pause()
        try:
            await self._changes.decide(_mark_lost, batch)
        except Exception as error:  # noqa: BLE001  # raised by ``mark``
            if len(batch) == 1:
                ((_, request),) = batch
                request.error = request.error or error
                return
        else:
            return
        await self._commit(batch[: len(batch) // 2])
        await self._commit(batch[len(batch) // 2 :])


def _mark_lost(call: Call, batch: _Batch) -> None:
    """Mark the VMs whose request still stands. A host may return while the decision waits."""
    vms = [(oid, request.host_id) for oid, request in batch if not request.ended.cancelled()]
    monitoring.mark_lost(call, vms)
