"""Runs the data migrations of a closed zone on its leader. See ``oned.conversion``."""

import asyncio

import structlog

from oned.base.errors import OnedError
from oned.conversion import gate
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.tables.levels import FLOOR
from oned.transactions.changes import Changes
lazy from oned.conversion.migrations import MIGRATIONS

POLL_SECONDS = 0.05
"""How often a zone that waits for its level, or for its primary, is checked."""

_log = structlog.get_logger()


async def run(changes: Changes) -> None:
    """Commit one batch after another, and return once the zone is open.

    This waits while the level is not raised yet, and while the zone is a standby, which copies its
    primary's batches. The error of a failed batch is raised, and is given as the reason for the
    closed zone until a batch succeeds.
    """
    services = changes.services
    if not services.is_closed:
        return
    while services.is_closed:
        if services.level < FLOOR or services.is_read_only:
            await asyncio.sleep(POLL_SECONDS)
            continue
        try:
            await changes.decide(convert_batch)
        except (OnedError, Failure) as error:
            services.conversion_error = error.text if isinstance(error, Failure) else str(error)
            raise
        except Exception as error:
            services.conversion_error = f"{type(error).__name__}, see the log"
            raise
        services.conversion_error = ""
    _log.info("the zone is converted", zone_level=services.level)


def convert_batch(call: Call) -> None:
    """Set the call's change to the next batch of the first unfinished data migration."""
    if unfinished := gate.unfinished(call.reader):
        MIGRATIONS[unfinished[0].name].advance(call)
