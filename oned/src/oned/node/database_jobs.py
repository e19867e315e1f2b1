"""Runs blocking database work in threads."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from typing import Any, TypeVar

Found = TypeVar("Found")


class DatabaseJobs:
    """One thread runs all writes in order. Other work runs in the default thread pool."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._writer = ThreadPoolExecutor(1, thread_name_prefix="database")
        self._jobs: set[asyncio.Future[Any]] = set()

    def write(self, work: Callable[[], Found]) -> asyncio.Future[Found]:
        """Queue ``work`` for the writer thread."""
        return self._begin(self._writer, work)

    def beside(self, work: Callable[[], Found]) -> asyncio.Future[Found]:
        """Run ``work`` in another thread, concurrently with writes."""
        return self._begin(None, work)

    def _begin(self, thread: Executor | None, work: Callable[[], Found]) -> asyncio.Future[Found]:
        job = self._loop.run_in_executor(thread, work)
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)
        return job

    async def ended(self) -> None:
        """Wait for all jobs to finish. The caller must not start new ones meanwhile."""
        while self._jobs:
            await asyncio.wait(self._jobs)

    async def close(self) -> None:
        """Wait for running jobs, and stop the writer thread."""
        await self.ended()
        self._writer.shutdown()
