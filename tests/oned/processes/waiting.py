"""Runs a local zone, and waits for what its servers do."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from lab.zonelab.zone import Zone
from tests.oned.processes.local_zone import LocalZone

POLL_SECONDS = 0.01


@asynccontextmanager
async def running(directory: Path, servers: int) -> AsyncIterator[Zone]:
    zone = Zone(directory)
    try:
        await zone.found(servers)
        yield zone
    finally:
        await zone.heal()
        await zone.close()


async def within(seconds: float, condition):
    """Wait until ``condition`` gives something; how long that took, and what it was.

    A look takes time itself: it is too late when one that began after the time was up saw nothing.
    """
    started = looked = time.monotonic()
    while not (found := await condition()):
        assert looked < started + seconds, f"not within {seconds} s"
        await asyncio.sleep(POLL_SECONDS)
        looked = time.monotonic()
    return time.monotonic() - started, found


def wait_until_equal(zone: LocalZone, seconds: float = 20.0) -> None:
    """Wait until every server has applied what the leader has."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        applied = {(zone.status(s) or {}).get("applied") for s in zone.listed()}
        if len(applied) == 1 and None not in applied:
            return
        time.sleep(0.05)
    raise AssertionError("the servers did not agree")
