"""Runs the scheduled actions of VMs and backup jobs when they are due.

A *visit* is one attempt to run the due actions of a VM or job, whose ID is ``oid``. Visits are
planned in memory. Only the tables say whether an action has run.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from functools import cache

import structlog

from oned.agent.backoff import Backoff
from oned.base.errors import NotLeader
from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.tables.table import Table
from oned.resources.catalogue import all_methods
from oned.resources.vms.methods import due_actions
from oned.resources.vms.schedules import repair, timing
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction
from oned.transactions.changes import Changes

TICK_SECONDS = 0.5
"""The wall clock may jump, so it is polled while any action is pending."""
IDLE_SECONDS = 60
AHEAD_STEP_SECONDS = 10
"""Visits are planned again when the clocks have moved so far against the zone's time."""
RETRY_SECONDS = (2, 300)
"""The first and the longest pause after a refusal. Any change of the VM ends the pause."""

_FIRST_TIMES = "SELECT vm, MIN(time) FROM {} WHERE time > done GROUP BY vm"
_methods = cache(all_methods)
_log = structlog.get_logger()


def run_due(call: Call, oid: int) -> None:
    """Start the oldest due action that a VM accepts, and record why older ones are refused."""
    due_actions.run_due(call, _methods(), oid)


class Timetable:
    """The next time to visit each VM, or each backup job, that has pending actions."""

    def __init__(
        self,
        changes: Changes,
        table: Table[ScheduledAction] = SCHEDULES,
        decision: Callable[[Call, int], None] = run_due,
    ) -> None:
        self._table = table
        self._decision = decision
        self._changes = changes
        self._services = changes.services
        self._visits: dict[int, int] = {}
        self._earliest = math.inf
        self._pauses: dict[int, int] = {}
        self._has_visits = asyncio.Event()

    def actions_changed(self, oid: int) -> None:
        """Plan an immediate visit, because the scheduled actions of this VM or job have changed."""
        self._plan(oid, 0)

    def vm_changed(self, oid: int) -> None:
        """Plan an immediate visit if this VM or job is waiting to retry an overdue action."""
        if oid in self._pauses:
            self._plan(oid, 0)

    async def run(self) -> None:
        """Visit each VM or job when it is due, until cancelled. Plan again when the clocks jump."""
        sources = self._services.sources
        latest = math.inf
        planned_for = None
        while True:
            now = self._now()
            offsets = sources.offsets()
            clocks = sources.is_sure(), offsets.is_held, offsets.ahead // AHEAD_STEP_SECONDS
            if (is_future(latest, now) or clocks != planned_for) and self._may_run():
                latest = now
                planned_for = clocks
                await self._begin(now)  # at first, and when the clocks have moved
            latest = max(latest, now)
            if self._earliest <= now and self._may_run():
                for due in [oid for oid, time in self._visits.items() if time <= now]:
                    if not self._may_run():
                        break
                    await self._visit(due)
                    await asyncio.sleep(0)
                self._earliest = min(self._visits.values(), default=math.inf)
            await asyncio.sleep(TICK_SECONDS)
            if not self._visits and clocks == planned_for and not offsets.is_held:
                self._has_visits.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(IDLE_SECONDS):
                        await self._has_visits.wait()

    async def _begin(self, now: int) -> None:
        """Repair the actions whose stored times came from a wrong clock, then plan all visits.

        Each VM or job gets a visit at the time of its earliest pending action.
        """
        database = self._services.database
        name = self._table.name
        for (oid,) in list(database.reader.rows(repair.SUSPECTS.format(name), (now,))):
            await self._decide(self._repair, int(oid or 0))
        for oid, time in database.reader.rows(_FIRST_TIMES.format(name)):
            self._plan(int(oid or 0), int(time or 0))

    def _may_run(self) -> bool:
        """Return True unless the zone is disabled."""
        return not self._services.zone_disabled

    def _now(self) -> int:
        """Return the zone's time in Unix seconds, or that of the clocks if they have jumped ahead.

        Visits are planned in this time. See ``timing.latest_now``.
        """
        return self._services.now() + self._services.sources.offsets().ahead

    def _times(self, call: Call, oid: int) -> list[int]:
        """Return when each pending action of the VM or job ``oid`` is due, in Unix seconds.

        If the wall clocks have jumped ahead of the zone's time, an action that goes by the zone's
        time is shifted by the difference. An action that is held back because the time is uncertain
        keeps its stored time, so it is retried.
        """
        times = []
        for action in due_actions.pending(call, oid, self._table):
            now = timing.now_for(call, action.action)
            lag = 0 if now == timing.HELD else timing.latest_now(call) - now
            times.append(action.time + lag)
        return times

    def _plan(self, oid: int, time: int) -> None:
        """Plan a visit at ``time``, unless an earlier one is planned. 0 means as soon as
        possible.
        """
        self._visits[oid] = min(time, self._visits.get(oid, time))
        self._earliest = min(time, self._earliest)
        self._has_visits.set()

    def _repair(self, call: Call, oid: int) -> None:
        """Store corrected times for those actions of a VM or job that a wrong clock has
        affected.
        """
        repair.repair(call, self._table, oid)

    async def _decide(self, decision: Callable[[Call, int], None], oid: int) -> None:
        """Run ``decision(call, oid)`` as a transaction.

        ``NotLeader`` is raised. Any other error is only logged.
        """
        try:
            await self._changes.decide(decision, oid)
        except NotLeader:
            raise
        except Exception as error:  # noqa: BLE001 (one VM must not stop the others)
            _log.warning("a scheduled action is retried", vm=oid, error=repr(error))

    async def _visit(self, oid: int) -> None:
        """Try to run the due actions of a VM or job, and plan its next visit.

        An action that is still due afterwards is retried with backoff.
        """
        del self._visits[oid]
        now = self._now()
        await self._decide(self._decision, oid)
        pause = int(Backoff(*RETRY_SECONDS).after(self._pauses.pop(oid, 0)))
        for time in self._changes.read(self._times, oid):
            if time <= now:
                self._pauses[oid] = pause
            self._plan(oid, time if time > now else now + pause)
