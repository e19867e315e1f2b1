"""Reports the progress of long copies."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.protocol import Location
from oned.agent.protocol.disks import megabytes

SECONDS = 1.0


def line(verb: str, done: int, total: int | None) -> str:
    """Describe a number of bytes, as in ``Copying: 25% (16 of 64 MB)``."""
    if not total:
        return f"{verb}: {megabytes(done)} MB"
    done = min(done, total)
    return f"{verb}: {100 * done // total}% ({megabytes(done)} of {megabytes(total)} MB)"


@asynccontextmanager
async def polled(attempt: Attempt, describe: Callable[[], Awaitable[str]]) -> AsyncIterator[None]:
    """Report ``describe()`` as progress every second during the block, unless it is empty.

    An error in ``describe`` only ends the reports.
    """

    async def report() -> None:
        """Report the current line of progress every second, until cancelled."""
        while True:
            await asyncio.sleep(SECONDS)
            if text := await describe():
                await attempt.say(text)

    task = asyncio.ensure_future(report())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@asynccontextmanager
async def from_file(attempt: Attempt, path: str) -> AsyncIterator[None]:
    """Report the content of a file, which another process updates, as progress during the block.

    The file is deleted if the block succeeds.
    """

    async def describe() -> str:
        """Return the text of the progress file, or "" if it is missing."""
        return (await attempt.system.read(path) or b"").decode(errors="replace")

    async with polled(attempt, describe):
        yield
    await attempt.system.remove(path)


def of_copy(attempt: Attempt, source: Location, path: str) -> AbstractAsyncContextManager[None]:
    """Return a context manager that reports how much of ``source`` has been copied to ``path``."""
    size = attempt.system.facet(TRANSFERS).size
    total = 0

    async def describe() -> str:
        """Return a line with the copy's progress, or "" until its target exists."""
        nonlocal total
        if not await attempt.system.exists(path):
            return ""
        total = total or await size(source["path"], source["host"])
        return line(f"Copying {source['path']}", await size(path), total)

    return polled(attempt, describe)
