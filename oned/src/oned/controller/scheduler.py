"""Places pending VMs: a new one at once, the others again when the zone has changed."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from oned.api.changes import Changes
from oned.methods.failures import Failure
from oned.resources.vms import scheduling
from oned.resources.vms.scheduling import Offers

RETRY_SECONDS = 10.0
"""Between looks at the VMs that wait, for changes that are not followed, such as rights."""

PAUSE_FACTOR = 9
"""VMs that fit nowhere get a tenth of the leader's time at most."""


class Scheduler:
    """The VMs that wait for a host, or for their images, in one term."""

    def __init__(self, changes: Changes, offers: Offers) -> None:
        self._changes = changes
        self._offers = offers
        self._new: dict[int, None] = {}
        self._waiting: set[int] = set()
        self._has_new = asyncio.Event()
        self._zone_changed = asyncio.Event()
        self._one_at_a_time = asyncio.Lock()  # each sees the capacity that the last one took

    def follow(self, oid: int, state: object, uid: int = 0) -> None:
        """A VM was written with this STATE."""
        if state in scheduling.WAITING:
            self._waiting.add(oid)
            self._new[oid] = None
            self._has_new.set()
        else:
            self._waiting.discard(oid)

    def zone_changed(self) -> None:
        """A host, a datastore or an image has."""
        self._zone_changed.set()

    async def place_new(self) -> None:
        while True:
            while self._new:
                del self._new[oid := next(iter(self._new))]
                await self._place(oid)
                await asyncio.sleep(0)
            self._has_new.clear()
            await self._has_new.wait()

    async def retry_waiting(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS):
                    await self._zone_changed.wait()
            self._zone_changed.clear()
            for oid in sorted(self._waiting - self._new.keys()):
                started = loop.time()
                await self._place(oid)
                spent = loop.time() - started if oid in self._waiting else 0
                await asyncio.sleep(min(max(PAUSE_FACTOR * spent, 0.005), 1.0))

    async def _place(self, oid: int) -> None:
        async with self._one_at_a_time:
            if oid not in self._waiting or self._changes.services.zone_disabled:
                return
            try:
                plan = self._changes.read(scheduling.plan, oid, self._offers)
                await self._changes.decide(scheduling.carry_out, oid, plan)
            except Failure as failure:
                await self._changes.decide(scheduling.explain, oid, failure.text)
