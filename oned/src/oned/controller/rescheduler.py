"""Migrates the VMs whose RESCHED flag is set to other hosts.

Each such VM has a *reschedule mark*, a row in a table, so the next leader continues.
"""

import asyncio

import structlog

from oned.base.errors import NotLeader
from oned.controller.scheduler import PAUSE_FACTOR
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
        """Wake ``run`` if it is waiting for a VM to be marked."""
        self._has_marks.set()

    async def run(self) -> None:
        """Keep trying to migrate the marked VMs, within each host's migration limit, until
        cancelled.
        """
        now = self._services.sources.now
        shortest, longest = PAUSE_SECONDS
        while True:
            self._has_marks.clear()
            marks = MARKS.find(self._services.database.reader)
            admitted = self._window.admit({mark.vm for mark in marks}, now())
            if not marks:
                await self._has_marks.wait()
                continue
            started = now()
            busy = self._changes.read(rescheduling.busy_hosts)
            for mark in (candidate for candidate in marks if candidate.vm in admitted):
                if mark.host_id not in busy and not self._services.zone_disabled:
                    await self._attempt(mark.vm)
                    await asyncio.sleep(0)
                    busy = self._changes.read(rescheduling.busy_hosts)
            await asyncio.sleep(min(max(PAUSE_FACTOR * (now() - started), shortest), longest))

    async def _attempt(self, oid: int) -> None:
        """Try to migrate a VM. Write a refusal to its SCHED_MESSAGE, and log other errors.

        Only ``NotLeader`` is raised, because one VM must not stop the others.
        """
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
        """Choose another host for a VM, and start moving it there unless all that fit are busy.

        Raises ``Failure`` if the VM is locked or no host fits.
        """
        screening = self._changes.read(rescheduling.screen, oid, self._offers)
        for _ in screening.slices:
            await asyncio.sleep(0)
        host = self._changes.read(rescheduling.plan, oid, self._offers, screening)
        await self._changes.decide(rescheduling.carry_out, oid, host)
