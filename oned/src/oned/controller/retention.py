"""Deletes the data that is older than RETENTION allows."""

import asyncio

import structlog

from oned.model.calls.call import Call
from oned.model.leaps import Leaps
from oned.resources.zone.database import purging
from oned.resources.zone.database.purging import END, Batch, Period
from oned.transactions.changes import Changes

FIRST_SECONDS = 10
"""The delay of the first run. A new leader has more urgent work."""
INTERVAL_SECONDS = 3600

PAUSE_SECONDS = 0.05
"""The pause between batches, which leaves most of the time to API calls."""

IDLE_BATCHES_MAX = 64
"""After so many batches that delete nothing, a purge pauses until the next hour. So the data that
is kept costs no more than this, however much there is."""

_DAY_SECONDS = 86400
_log = structlog.get_logger()


async def run(changes: Changes) -> None:
    """Purge expired terminated VMs, history and accounting data every hour, until cancelled.

    Returns immediately if no retention is configured. Nothing is purged while the zone's time is
    uncertain. Progress is kept only in memory, so the next leader starts from the first VM.
    """
    services = changes.services
    settings = services.config.retention
    days = {
        "done": settings.done_vm_days,
        "history": settings.history_days,
        "accounting": settings.accounting_days,
    }
    rounds_left = 0
    cursors = dict.fromkeys(days, 0)
    while any(days.values()):
        await asyncio.sleep(FIRST_SECONDS)
        if not services.sources.is_sure():
            rounds_left = 0  # Purge as soon as the time is certain again.
            continue
        if (rounds_left := rounds_left - 1) > 0:
            continue
        rounds_left = INTERVAL_SECONDS // FIRST_SECONDS
        now = services.now()
        leaps = changes.read(Leaps)
        for kind in (kind for kind in days if days[kind]):
            period = Period(0, leaps.recorded(now - days[kind] * _DAY_SECONDS))
            cursors[kind] = await _purge(changes, kind, period, cursors[kind])


async def _purge(changes: Changes, kind: str, period: Period, first: int) -> int:
    """Delete the data of one ``kind`` within ``period`` in batches, from the key ``first`` on.

    It stops early if the zone is disabled, or after ``IDLE_BATCHES_MAX`` batches that delete
    nothing. Returns the key at which the next run begins, which is 0 if this one reached the end.
    """
    batch = Batch(END, 0)
    deleted = 0
    idle = 0

    def purge(call: Call) -> None:
        """Delete one batch, and keep its count and next key in the enclosing ``batch``."""
        nonlocal batch
        batch = purging.purge(call, kind, period, first)

    while first != END and idle < IDLE_BATCHES_MAX and not changes.services.zone_disabled:
        await changes.decide(purge)
        first = batch.following
        deleted = deleted + batch.deleted
        if not batch.deleted:
            idle += 1
        await asyncio.sleep(PAUSE_SECONDS)
    if deleted:
        _log.info("old data was deleted", data=kind, count=deleted)
    return 0 if first == END else first
