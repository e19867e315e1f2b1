"""Stores the last leap (a sudden jump) of the zone's time, which is otherwise only in memory."""

import asyncio

from oned.base.background import until_tick
from oned.model import leaps, standby
from oned.transactions.changes import Changes

INTERVAL_SECONDS = 1.0


async def run(changes: Changes) -> None:
    """Store the leaps of the clocks in the zone's tables, for as long as this server leads.

    Nothing is stored while the zone is disabled or a standby.
    """
    services = changes.services
    stored: object = ()  # A new leader checks once.
    while True:
        await asyncio.sleep(until_tick(INTERVAL_SECONDS))
        leap = services.sources.offsets().leap
        if leap == stored or services.zone_disabled:
            continue
        if not standby.is_read_only(services.database.reader):
            await changes.decide(leaps.record_leaps)
        stored = leap
