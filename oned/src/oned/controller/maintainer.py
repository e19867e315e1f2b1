"""Empties the hosts that are in maintenance, and brings their VMs back.

All progress is in the database, so the next leader simply continues.
"""

import asyncio
from collections.abc import Hashable

import structlog

from oned.base.errors import NotLeader
from oned.controller.rescheduler import PAUSE_SECONDS
from oned.controller.scheduler import PAUSE_FACTOR, RETRY_SECONDS
from oned.model.calls.failures import Failure
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.hosts.maintenance import MAINTENANCES, Maintenance
from oned.resources.vms.scheduler import emptying, rescheduling
from oned.resources.vms.scheduler.departures import Departures
from oned.resources.vms.scheduler.offers import Offers
from oned.transactions.changes import Changes
from oned.transactions.slicing import finish

TABLE = MAINTENANCES.name
_WATCHED = (TABLE, "vm_pool", "host_pool", "datastore_pool", "placements", PLACEMENTS.name)

_log = structlog.get_logger()


class Maintainer:
    def __init__(self, changes: Changes, offers: Offers) -> None:
        self._changes = changes
        self._services = changes.services
        self._offers = offers
        self._has_work = asyncio.Event()

    def rows_changed(self) -> None:
        """Wake ``run`` if it is waiting for a maintenance to begin."""
        self._has_work.set()

    async def run(self) -> None:
        """Advance all maintenances after each change in the zone, and periodically, until
        cancelled.
        """
        now = self._services.sources.now
        shortest, longest = PAUSE_SECONDS
        seen: Hashable = None
        while True:
            self._has_work.clear()
            if not (rows := self._changes.read(emptying.in_progress)):
                await self._has_work.wait()
                continue
            started = now()
            version = self._services.database.table_version(*_WATCHED), started // RETRY_SECONDS
            if version != seen and not self._services.zone_disabled:
                for row in rows:
                    await self._advance(row)
                seen = version
            await asyncio.sleep(min(max(PAUSE_FACTOR * (now() - started), shortest), longest))

    async def _advance(self, row: Maintenance) -> None:
        """Begin as many moves as the host's limit allows, and end the round if it is complete."""
        changes = self._changes
        if changes.read(emptying.awaits_gateways, row):
            return
        if row.host_id in changes.read(rescheduling.busy_hosts):
            return
        departures = Departures(self._offers, row.host_id)
        for oid in await finish(changes.read(emptying.queue, row)):
            if row.host_id in changes.read(rescheduling.busy_hosts):
                return
            try:
                await self._attempt(row, oid, departures)
            except NotLeader:
                raise
            except Exception as error:  # noqa: BLE001 (one VM must not stop the others)
                _log.warning("a VM is not moved, and is tried again", vm=oid, error=repr(error))
            await asyncio.sleep(0)
        await changes.decide(emptying.settle, row, await finish(changes.read(emptying.report, row)))

    async def _attempt(self, row: Maintenance, oid: int, departures: Departures) -> None:
        """Begin a VM's move if it is due, and keep the reason why it stays up to date."""
        changes = self._changes
        refusal = ""
        try:
            host = await finish(changes.read(emptying.plan, row, oid, departures))
            if host is not None:
                await changes.decide(emptying.carry_out, row, oid, host)
        except Failure as failure:
            refusal = failure.text
        await changes.decide(emptying.explain, row, oid, refusal)
