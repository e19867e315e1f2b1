"""Reports the progress of long copies, and restarts the order's timeout while they advance."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.migrations import Progress
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.protocol import Location
from oned.agent.protocol.disks import megabytes

SECONDS = 1.0
_GROWTH_SECONDS = 60
"""How often a growing file is measured, unless the timeout is short. That may need a login."""


class Meter:
    """Measures the real progress of QEMU's copy of a running guest's disks.

    QEMU adds the guest's writes to both the bytes sent and the total. Their ratio therefore nears
    100% even in a copy that never ends, and only a falling remainder is progress.
    """

    def __init__(self, advanced: Callable[[], None]) -> None:
        """``advanced`` is called whenever the copy is further along than ever before."""
        self._advanced = advanced
        self._size = 0
        self._most_done = 0

    def update(self, job: Progress) -> Progress:
        """Record a sample, and return it without the guest's writes in ``sent`` and ``total``."""
        # The size can grow: QEMU counts each disk only after it has scanned it.
        self._size = max(self._size or job.total, job.remaining)
        done = self._size - job.remaining
        if done > self._most_done:
            self._most_done = done
            self._advanced()
        return job._replace(sent=done, total=self._size)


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

    async with _in_background(report()):
        yield


def while_growing(attempt: Attempt, file: Location) -> AbstractAsyncContextManager[None]:
    """Return a context manager that restarts the order's timeout whenever ``file`` has grown."""
    size = attempt.system.facet(TRANSFERS).size
    interval = min(_GROWTH_SECONDS, max(attempt.order["timeout_seconds"], 1) / 10)

    async def watch() -> None:
        """Poll the file's size, and restart the timeout if it has grown, until cancelled."""
        largest = 0
        while True:
            await asyncio.sleep(interval)
            with suppress(Failed, Unavailable):
                if (length := await size(file["path"], file["host"])) > largest:
                    largest = length
                    attempt.restart_timeout()

    return _in_background(watch())


@asynccontextmanager
async def _in_background(work: Awaitable[None]) -> AsyncIterator[None]:
    """Run ``work`` during the block, then cancel it. Its errors are ignored."""
    task = asyncio.ensure_future(work)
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
