"""Computes and applies cluster plans: lists of live migrations that balance or pack a cluster.

All progress is in the database, so the next leader simply continues.
"""

import asyncio
from functools import partial
from typing import cast

from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.resources.settings.cluster_plans import APPLYING, PLANS, REQUESTED
from oned.resources.vms.scheduler import planning, plans
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.scoring import Sliced
from oned.transactions.changes import Changes

TABLE = PLANS.name
POLL_SECONDS = 0.25


class Planner:
    """Runs one task for each plan that is requested or being applied."""

    def __init__(self, changes: Changes, offers: Offers, tasks: Tasks) -> None:
        self._changes = changes
        self._services = changes.services
        self._offers = offers
        self._tasks = tasks
        self._is_loaded = False

    def load(self) -> None:
        """Resume the stored plans and start periodic planning.

        Call this once all hosts are loaded.
        """
        self._is_loaded = True
        for plan in PLANS.find(self._services.database.reader):
            self.follow(plan.cluster_id)
        self._tasks.start("periodic plans", self._request_periodically)

    def follow(self, oid: int) -> None:
        """Start the task that computes or applies the plan of the cluster ``oid``.

        Does nothing if that task is already running, or ``load`` has not been called yet.
        """
        if self._is_loaded and (TABLE, oid) not in self._tasks:
            self._tasks.start((TABLE, oid), partial(self._run, oid))

    async def _request_periodically(self) -> None:
        """Request a new plan for each automated cluster at the DRS interval, if that is positive.

        A disabled zone requests none.
        """
        while (seconds := self._services.config.scheduler.drs_interval_seconds) > 0:
            await asyncio.sleep(seconds)
            if not self._services.zone_disabled:
                for oid in self._changes.read(plans.automated):
                    await self._changes.decide(plans.request, oid)

    async def _run(self, oid: int) -> None:
        """Compute and store a cluster's REQUESTED plan, and carry it out while it is APPLYING."""
        changes = self._changes
        database = self._services.database
        while (plan := PLANS.get(database.reader, oid)) and plan.state in (REQUESTED, APPLYING):
            if self._services.zone_disabled:
                await asyncio.sleep(POLL_SECONDS)
            elif plan.state == REQUESTED:
                actions = await _finish(changes.read(planning.compute, oid, self._offers))
                await changes.decide(plans.store, oid, actions)
            else:
                await self._advance(oid)
        # Free the key at once: a change before the task is reaped must start another.
        self._tasks.cancel((TABLE, oid))

    async def _advance(self, oid: int) -> None:
        """Start those migrations in the plan of cluster ``oid`` that may start now.

        A migration that is refused is marked as failed. Then sleep briefly, and record which
        migrations have finished.
        """
        changes = self._changes
        while action := changes.read(plans.next_action, oid):
            try:
                await _finish(changes.read(planning.verify, action))
                await changes.decide(plans.start, action)
            except Failure as failure:
                await changes.decide(plans.skip, action, failure.text)
        await asyncio.sleep(POLL_SECONDS)
        await changes.decide(plans.settle, oid)


async def _finish[T](work: Sliced[T]) -> T:
    """Run a generator to its end and return its value, yielding to the event loop after each
    step.
    """
    while True:
        try:
            next(work)
        except StopIteration as end:
            return cast("T", end.value)
        await asyncio.sleep(0)
