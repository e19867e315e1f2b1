"""Wakes up when scheduled actions are due. Only the tables say whether one has run."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from functools import cache

import structlog

from oned.errors import NotLeader
from oned.model.calls.call import Call
from oned.model.tables.table import Table
from oned.resources.catalogue import all_methods
from oned.resources.vms.methods import due_actions
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction
from oned.transactions.changes import Changes

TICK_SECONDS = 0.5
"""The wall clock may jump, so it is polled while any action is pending."""
RETRY_SECONDS = (2, 300)
"""The first and the longest pause after a refusal. Any change of the VM ends the pause."""

_FIRST_TIMES = "SELECT vm, MIN(time) FROM {} WHERE time > done GROUP BY vm"
_methods = cache(all_methods)
_log = structlog.get_logger()


def run_due(call: Call, oid: int) -> None:
    due_actions.run_due(call, _methods(), oid)


class Timetable:
    """The next time to visit each VM, or each backup job, that has pending actions."""

    def __init__(
        self,
        changes: Changes,
        table: Table[ScheduledAction] = SCHEDULES,
        decision: Callable[[Call, int], None] = run_due,
    ) -> None:
        self._table, self._decision = table, decision
        self._changes, self._services = changes, changes.services
        self._visits: dict[int, int] = {}
        self._earliest = math.inf
        self._pauses: dict[int, int] = {}
        self._has_visits = asyncio.Event()

    def actions_changed(self, oid: int) -> None:
        self._plan(oid, 0)

    def vm_changed(self, oid: int) -> None:
        if oid in self._pauses:
            self._plan(oid, 0)

    async def run(self) -> None:
        for oid, time in self._services.database.reader.rows(_FIRST_TIMES.format(self._table.name)):
            self._plan(int(oid or 0), int(time or 0))
        while True:
            await self._has_visits.wait()
            now = self._services.now()
            if self._earliest <= now and self._may_run():
                for due in [oid for oid, time in self._visits.items() if time <= now]:
                    if not self._may_run():
                        break
                    await self._visit(due)
                    await asyncio.sleep(0)
                self._earliest = min(self._visits.values(), default=math.inf)
            if not self._visits:
                self._has_visits.clear()
            await asyncio.sleep(TICK_SECONDS)

    def _may_run(self) -> bool:
        return self._services.sources.is_sure() and not self._services.zone_disabled

    def _plan(self, oid: int, time: int) -> None:
        self._visits[oid] = min(time, self._visits.get(oid, time))
        self._earliest = min(time, self._earliest)
        self._has_visits.set()

    async def _visit(self, oid: int) -> None:
        del self._visits[oid]
        now, (first, longest) = self._services.now(), RETRY_SECONDS
        try:
            await self._changes.decide(self._decision, oid)
        except NotLeader:
            raise
        except Exception as error:  # noqa: BLE001 (one VM must not stop the others)
            _log.warning("a scheduled action is retried", vm=oid, error=repr(error))
        pause = min(2 * self._pauses.pop(oid, 0) or first, longest)
        for action in self._changes.read(due_actions.pending, oid, self._table):
            if action.time <= now:
                self._pauses[oid] = pause
            self._plan(oid, action.time if action.time > now else now + pause)
