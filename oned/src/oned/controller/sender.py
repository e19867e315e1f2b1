"""Resends each open order until its host returns a result, and commits that result.

An order's ``Progress`` is the in-memory status that users see.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from functools import partial

from oned.agent.protocol import Order, Result
from oned.agent.protocol.adoption import may_copy
from oned.controller.drivers.interface import Unreachable
from oned.controller.firewalls import Firewalls
from oned.controller.group_locks import GroupLocks
from oned.controller.links import Links
from oned.controller.recorder import Recorder
from oned.controller.slots import Slots
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.observed import Progress
from oned.model.tables.orders import OpenOrder
from oned.resources.hosts.fences import Phase
from oned.resources.reactions import results
from oned.resources.reactions.fencing.phases import may_send
from oned.resources.zone.restores import holds
from oned.transactions.changes import Changes

GRACE_SECONDS = 30
"""An order without new output for its timeout plus this time is resent on a new connection."""

HELD_SECONDS = 2
"""The polling interval for an order that is held back after a restore."""

COPIES_PER_USER = 4
"""How many of a user's images a host writes to one datastore concurrently. Others stay LOCKED."""

_COPIES = ("import", "create", "await-upload", "restore-image", "publish")


class Sender:
    """Sends the open orders during one term. ``closed`` is called for each order that ends.

    Each attempt to send an order first waits for ``allowed``. ``attach`` adds its VM's record.

    Attributes:
        open: the open orders, by the key of their row.
    """

    def __init__(
        self,
        changes: Changes,
        links: Links,
        tasks: Tasks,
        firewalls: Firewalls,
        *,
        locks: GroupLocks,
        closed: Callable[[OpenOrder], None],
        allowed: Callable[[OpenOrder], Awaitable[None]] | None = None,
        attach: Callable[[OpenOrder, Order], Order] = lambda _row, order: order,
    ) -> None:
        """Set up the sender.

        ``closed`` is called for each order that ends. Before each attempt to send an order,
        ``allowed`` is awaited, and ``attach`` returns the order as it is to be sent.
        """
        self.open: dict[str, OpenOrder] = {}
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._firewalls = firewalls
        self._locks = locks
        self._closed = closed
        self._allowed = allowed
        self._attach = attach
        self._fenced: dict[str, Phase] = {}
        self._recorder = Recorder(changes, tasks)
        self._copies = Slots(per_user=COPIES_PER_USER)
        self._progress = changes.services.observed.orders

    def follow(self, name: str, row: OpenOrder | None) -> None:
        """Start sending the order in the row ``name``, and stop sending the one that it replaces.

        ``row`` is None if the row was deleted. The ``closed`` callback gets the former order.
        """
        if row == self.open.get(name):
            return
        if former := self.open.pop(name, None):
            self._tasks.cancel(("order", name))
            self._progress.pop(former.order["id"], None)
            self._closed(former)
        if row is not None:
            self.open[name] = row
            self._dispatch(name, row)

    def follow_fence(self, hostname: str, phase: Phase | None) -> None:
        """Remember a host's fencing ``phase``, which is None if it is no longer fenced.

        Its orders that the new phase forbids are held back, and those that it newly allows are
        sent.
        """
        former = self._fenced.pop(hostname, None)
        if phase:
            self._fenced[hostname] = phase
        for name, row in self.open.items() if phase is not former else ():
            if row.target.host == hostname and may_send(row, phase) != may_send(row, former):
                self._dispatch(name, row)

    def _dispatch(self, name: str, row: OpenOrder) -> None:
        """Reset an order's progress, and start the task that sends it.

        If its host's fencing phase forbids the order, cancel that task instead, and show the reason
        as its progress.
        """
        progress = self._progress[row.order["id"]] = Progress()
        if may_send(row, self._fenced.get(row.target.host)):
            self._tasks.start(("order", name), partial(self._complete, name, row, progress))
        else:
            self._tasks.cancel(("order", name))
            progress.output = f"Held back until {row.target.host} is no longer fenced"
            progress.is_unreachable = True

    async def _complete(self, name: str, row: OpenOrder, progress: Progress) -> None:
        """Send an order to its host, and commit the result.

        It first waits while the order is held back after a restore of the zone, and then for the
        host's concurrency limit. The reason for a hold, or the text of a raised ``Failure``, is
        shown in ``progress``.
        """
        try:
            while reason := self._changes.read(holds.reason, row):
                progress.output = reason
                await asyncio.sleep(HELD_SECONDS)
            async with self._slot(row):
                result = await self._result(name, row, progress)
            await self._recorder.record(row, result, len(self.open))
        except Failure as failure:
            progress.output = failure.text
            raise

    def _slot(self, row: OpenOrder) -> AbstractAsyncContextManager[None]:
        """Return a context manager that limits how many orders like this run on a host
        concurrently.

        Only orders that copy images or adopt imported objects are limited. An order that cancels a
        copy never waits.
        """
        work = row.order["work"]
        if work["action"] in ("adopt-vm", "adopt-image"):
            return self._copies.hold(row.target, (work["action"], may_copy(work)))
        if (work.get("work") or work)["action"] not in _COPIES:
            return nullcontext()
        return self._copies.hold(row.target, self._changes.read(results.copy_account, row))

    async def _result(self, name: str, row: OpenOrder, progress: Progress) -> Result:
        """Send the host its firewall rules and an order, update ``progress``, and return the
        result.

        It retries without limit while the host is unreachable, because only the host can tell
        whether an order has failed.
        """
        order = self._changes.read(results.readable, name, row)
        order = self._changes.read(results.decrypted, order)
        seconds = order["timeout_seconds"] + GRACE_SECONDS
        timeout: asyncio.Timeout | None = None

        def note(line: str) -> None:
            """Show a line of the order's output as its progress. A new one restarts the timeout.

            If the line requests the lock of an LVM volume group, queue that request.
            """
            if timeout and not timeout.expired() and line != progress.output:
                timeout.reschedule(asyncio.get_running_loop().time() + seconds)
            progress.output = line
            self._locks.follow(order["id"], row.target.host, progress)

        while True:
            progress.attempts += 1
            try:
                async with self._links.to(row.target) as connection:
                    progress.is_unreachable = False
                    if self._allowed:
                        await self._allowed(row)
                    async with asyncio.timeout(seconds) as timeout:
                        again = progress.attempts > 1
                        await self._firewalls.precede_order(row.host_id, connection, again=again)
                        result = await connection.run(self._attach(row, order), note)
                        return self._locks.explain(result)
            except Unreachable as error:
                progress.output = str(error)
                progress.is_unreachable = True
            finally:
                timeout = None
                self._locks.forget(order["id"])
