"""Stores the prices of a new leader's oned.conf, which apply from then on."""

import asyncio

from oned.base.background import until_tick
from oned.model import standby
from oned.resources.usage.accounting import months, prices
from oned.transactions.changes import Changes

WAIT_SECONDS = 1.0
RECHECK_SECONDS = 600.0
"""Once they are stored, only a correction of the clocks can outdate them."""


async def run(changes: Changes) -> None:
    """Keep the stored prices those of oned.conf, for as long as this server leads.

    This waits while the zone's level is too low, it takes no changes, or its time is in doubt.
    """
    services = changes.services
    while True:
        may_record = (
            services.level >= prices.CHANGES.level
            and services.sources.is_sure()
            and not services.zone_disabled
            and not standby.is_read_only(services.database.reader)
        )
        if may_record and not changes.read(months.are_terms_recorded):
            await changes.decide(months.record_terms)
        await asyncio.sleep(until_tick(RECHECK_SECONDS if may_record else WAIT_SECONDS))
