"""Lets a host write one large file at a time, so that a check of its free space stays true."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from oned.agent.errors import Failed
from oned.agent.execution import journal
from oned.agent.execution.attempt import Attempt

_POLL_SECONDS = 1
SPARE_MB = 256
"""Left for the guests on the datastore, which are paused when it is full."""


@asynccontextmanager
async def taken(
    attempt: Attempt, directory: str, size_mb: int, purpose: str
) -> AsyncIterator[None]:
    """Hold the host's lock for large writes during the block.

    Raises ``Failed``, with ``purpose`` in the message, unless the directory has ``size_mb`` plus
    ``SPARE_MB`` free.
    """
    system = attempt.system
    while (lock := await system.try_lock(journal.lock_path(system, "adoption"))) is None:
        await attempt.say("Waiting for other disks on this host")
        await attempt.pause(_POLL_SECONDS)
    try:
        free_mb = (await attempt.mounts.space(directory))["free_mb"]
        if free_mb < size_mb + SPARE_MB:
            raise Failed(
                f"Not enough space in {directory} to {purpose}: that needs up to"
                f" {size_mb + SPARE_MB} MB, and {free_mb} MB are free"
            )
        yield
    finally:
        lock.release()
