"""Updates the VMs of changed networks. The work is in tables, so the next leader continues it."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import structlog

from oned.errors import NotLeader
from oned.model.tables.row_changes import RowChange
from oned.resources.networks import updates
from oned.resources.networks.updates import MARKS, SWEEPS, UPDATING
from oned.resources.vms.operations import network_update
from oned.transactions.changes import Changes

TABLES = (MARKS.name, SWEEPS.name)
WINDOW = 16
"""With this many updates open, only one more starts per pause. It must, as hosts may be dead."""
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
        self._has_work.set()
        if change.table == MARKS.name and (row := change.after or change.before):
            status = str(row["status"]) if change.after else ""
            self._follow(int(row["network_id"] or 0), int(row["vm_id"] or 0), status)

    def vm_changed(self, oid: int) -> None:
        for network in self._marked.get(oid, ()):
            self._due[network, oid] = None
            self._has_work.set()

    def _follow(self, network: int, vm: int, status: str) -> None:
        networks = self._marked.setdefault(vm, set())
        (networks.add if status else networks.discard)(network)
        (self._open.add if status == UPDATING else self._open.discard)((network, vm))
        if not networks:
            del self._marked[vm]
        if len(self._open) < WINDOW:
            self._has_room.set()
        self.vm_changed(vm)

    async def run(self) -> None:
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
