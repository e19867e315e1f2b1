"""Migrates the VMs with RESCHED. The marks are in a table, so the next leader continues."""

from __future__ import annotations

import asyncio

import structlog

from oned.controller.scheduler import PAUSE_FACTOR
from oned.errors import NotLeader
from oned.model.calls.failures import Failure
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.window import Window
from oned.resources.vms.steps.migration.tables import MARKS
from oned.transactions.changes import Changes

PAUSE_SECONDS = (0.25, 10.0)
"""The shortest and the longest pause between two passes while VMs are marked."""

_log = structlog.get_logger()


class Rescheduler:
    def __init__(self, changes: Changes, offers: Offers) -> None:
        self._changes = changes
        self._services = changes.services
        self._offers = offers
        self._window = Window(self._services.config.scheduler)
        self._has_marks = asyncio.Event()

    def marks_changed(self) -> None:
        self._has_marks.set()

    async def run(self) -> None:
        now, (shortest, longest) = self._services.sources.now, PAUSE_SECONDS
        while True:
            self._has_marks.clear()
            marks = MARKS.find(self._services.database.reader)
            passed = self._window.admit({mark.vm for mark in marks}, now())
            if not marks:
                await self._has_marks.wait()
                continue
            started = now()
            busy = self._changes.read(rescheduling.busy_hosts)
            for mark in (each for each in marks if each.vm in passed):
                if mark.host_id not in busy and not self._services.zone_disabled:
                    await self._attempt(mark.vm)
                    await asyncio.sleep(0)
                    busy = self._changes.read(rescheduling.busy_hosts)
            await asyncio.sleep(min(max(PAUSE_FACTOR * (now() - started), shortest), longest))

    async def _attempt(self, oid: int) -> None:
        """Show a refusal on the VM and log other errors, as one VM must not stop the others."""
        try:
            try:
                await self._move(oid)
            except Failure as failure:
                await self._changes.decide(rescheduling.explain, oid, failure.text)
        except NotLeader:
            raise
        except Exception as error:  # noqa: BLE001
            _log.warning("a VM is not rescheduled, and is tried again", vm=oid, error=repr(error))

    async def _move(self, oid: int) -> None:
        screening = self._changes.read(rescheduling.screen, oid, self._offers)
        for _ in screening.slices:
            await asyncio.sleep(0)
        host = self._changes.read(rescheduling.plan, oid, self._offers, screening)
        await self._changes.decide(rescheduling.carry_out, oid, host)
