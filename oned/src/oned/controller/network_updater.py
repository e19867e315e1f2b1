"""Applies the changes of virtual networks to the VMs that use them.

A *network sweep* goes through a changed network's VMs and gives each an *update mark*: a row with
the status of its update. Both are in tables, so the next leader continues the work.
"""

import asyncio
from contextlib import suppress

import structlog

from oned.base.errors import NotLeader
from oned.model.tables.row_changes import RowChange
from oned.resources.networks import updates
from oned.resources.networks.updates import MARKS, SWEEPS, UPDATING
from oned.resources.vms.operations import network_update
from oned.transactions.changes import Changes

TABLES = (MARKS.name, SWEEPS.name)
WINDOW = 16
"""With this many updates open, only one more starts per pause.

It is no hard limit, because updates on dead hosts would block all others.
"""
PAUSE_SECONDS = 1

_log = structlog.get_logger()


class NetworkUpdater:
    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._services = changes.services
        self._marked: dict[int, set[int]] = {}
        """The networks of each marked VM."""
        self._open: set[tuple[int, int]] = set()
        self._due: dict[tuple[int, int], None] = {}
        self._has_work = asyncio.Event()
        self._has_room = asyncio.Event()

    def row_changed(self, change: RowChange) -> None:
        """Wake the loop after a sweep or a mark has changed, and cache a mark's new status."""
        self._has_work.set()
        if change.table == MARKS.name and (row := change.after or change.before):
            status = str(row["status"]) if change.after else ""
            self._follow(int(row["network_id"] or 0), int(row["vm_id"] or 0), status)

    def vm_changed(self, oid: int) -> None:
        """Queue a VM for an update attempt in each network that has marked it."""
        for network in self._marked.get(oid, ()):
            self._due[network, oid] = None
            self._has_work.set()

    def _follow(self, network: int, vm: int, status: str) -> None:
        """Cache the ``status`` of a VM's mark for ``network``; "" means that the mark was deleted.

        Then queue the VM for an update attempt in each network for which it still has a mark.
        """
        networks = self._marked.setdefault(vm, set())
        if status:
            networks.add(network)
        else:
            networks.discard(network)
        if status == UPDATING:
            self._open.add((network, vm))
        else:
            self._open.discard((network, vm))
        if not networks:
            del self._marked[vm]
        if len(self._open) < WINDOW:
            self._has_room.set()
        self.vm_changed(vm)

    async def run(self) -> None:
        """Load the marks, then advance sweeps and start the updates of queued VMs, until
        cancelled.
        """
        for mark in MARKS.find(self._services.database.reader):
            self._follow(*mark)
        while True:
            self._has_work.clear()
            sweeps = SWEEPS.find(self._services.database.reader, limit=1)
            if not sweeps and not self._due:
                await self._has_work.wait()
            elif self._services.zone_disabled:
                await asyncio.sleep(PAUSE_SECONDS)
            elif sweeps:
                await self._changes.decide(updates.advance, sweeps[0].network_id)
            else:
                await self._visit(*next(iter(self._due)))
            await asyncio.sleep(0)

    async def _visit(self, network: int, vm: int) -> None:
        """Dequeue a VM, and start its update if its state allows. After an error, queue it again.

        With ``WINDOW`` updates open, this first waits up to ``PAUSE_SECONDS`` for one to end.
        """
        if len(self._open) >= WINDOW and (network, vm) not in self._open:
            self._has_room.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(PAUSE_SECONDS):
                    await self._has_room.wait()
        del self._due[network, vm]
        try:
            await self._changes.decide(network_update.visit, network, vm)
        except NotLeader:
            raise
        except Exception as error:  # noqa: BLE001 (one VM must not stop the others)
            _log.warning("a network update is retried", network=network, vm=vm, error=repr(error))
            self._due[network, vm] = None
            await asyncio.sleep(PAUSE_SECONDS)
