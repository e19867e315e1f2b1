"""Looks for accounting that a wrong clock has left in the future."""

from __future__ import annotations

import asyncio

from oned.controller.retention import FIRST_SECONDS, PAUSE_SECONDS
from oned.fitness.clocks import JUMP_SECONDS
from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.resources.usage.accounting import repair, showback, tracking
from oned.transactions.changes import Changes


async def run(changes: Changes) -> None:
    """Run on the leader: once, and again whenever the zone's time has changed or been proven.

    Records are rewritten only by a proven time, since a clock that is behind would ruin them.
    """
    services, sources = changes.services, changes.services.sources
    seen: tuple[float, bool] | None = None
    while True:
        await asyncio.sleep(FIRST_SECONDS)
        base, is_proven = sources.wall() - sources.now(), sources.is_proven()
        if seen and abs(seen[0] - base) < JUMP_SECONDS and seen[1] == is_proven:
            continue
        if services.level < Level.OPERATIONS or services.zone_disabled:
            continue
        if changes.read(tracking.DATA_MIGRATION.is_done):
            await changes.decide(showback.repair_purge_mark)
            await _repair_records(changes)
            seen = base, is_proven


async def _repair_records(changes: Changes) -> None:
    following: int | None = -1

    def repair_accounting(call: Call, after: int) -> None:
        nonlocal following
        following = repair.repair(call, after) if changes.services.sources.is_proven() else None

    while following is not None:
        await changes.decide(repair_accounting, following)
        await asyncio.sleep(PAUSE_SECONDS)
