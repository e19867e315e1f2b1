"""File locks, and atomic and durable replacement of files."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from posixpath import dirname

from oned.agent.backoff import Backoff
from oned.agent.errors import Unavailable
from oned.agent.system import Lock, System

_LOCK_SECONDS = 60
_POLL = Backoff(first=0.002, most=0.1)


@asynccontextmanager
async def locked(system: System, path: str) -> AsyncIterator[Lock]:
    """Wait for the file lock at ``path``, and hold it during the block.

    Use it for locks that are held only briefly. Raises ``Unavailable`` after waiting for a minute.
    """
    waited = 0.0
    delay = _POLL.first
    while (lock := await system.try_lock(path)) is None:
        if waited > _LOCK_SECONDS:
            raise Unavailable(f"{path} stays locked. To see by whom, run on the host: lslocks")
        await asyncio.sleep(delay)
        waited = waited + delay
        delay = _POLL.after(delay)
    try:
        yield lock
    finally:
        lock.release()


async def rename(system: System, path: str, target: str, host: str = "") -> None:
    """Rename within a directory, durably."""
    await system.rename(path, target, host)
    await system.sync(dirname(target), host)


async def replace(system: System, path: str, content: bytes) -> None:
    """Write a small file atomically and durably. The caller holds a lock that covers it."""
    temporary = f"{path}.new"
    await system.write(temporary, content)
    await system.sync(temporary)
    await rename(system, temporary, path)
