"""Runs blocking database work in threads."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Any


class _WriterThread(Executor):
    """Runs jobs in order, and returns the loop's own futures, which ``run_in_executor`` passes on.

    Every write goes through it. ``ThreadPoolExecutor`` would add a second future and five locks.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._queue: SimpleQueue[tuple[Callable[[], Any], asyncio.Future[Any]] | None]
        self._queue = SimpleQueue()
        self._thread = Thread(target=self._serve, name="database", daemon=True)
        self._is_closed = False

    def submit[Found](self, work: Callable[[], Found], /) -> asyncio.Future[Found]:  # type: ignore[override]
        """Queue ``work``, start the thread if needed, and return a future for the result.

        Raises:
            RuntimeError: the thread was closed.
        """
        if self._is_closed:
            raise RuntimeError("the writer thread has stopped")
        if self._thread.ident is None:
            self._thread.start()
        job: asyncio.Future[Found] = self._loop.create_future()
        self._queue.put((work, job))
        return job

    def _serve(self) -> None:
        """Run the queued jobs in order until ``close``. This is the thread's main loop."""
        while queued := self._queue.get():
            self._run(*queued)
            del queued  # or an idle thread would keep the last job's result

    def _run(self, work: Callable[[], Any], job: asyncio.Future[Any]) -> None:
        """Run ``work`` unless ``job`` is cancelled, and resolve ``job`` on the event loop."""
        if job.cancelled():
            return
        result = None
        error = None
        try:
            result = work()
        except BaseException as raised:  # noqa: BLE001  # passed on to the caller
            error = raised
        with suppress(RuntimeError):  # the loop was closed
            self._loop.call_soon_threadsafe(_finish, job, result, error)

    def close(self) -> None:
        """Wait for the queued jobs, and end the thread."""
        self._is_closed = True
        if self._thread.ident is not None:
            self._queue.put(None)
            self._thread.join()


def _finish(job: asyncio.Future[Any], result: object, error: BaseException | None) -> None:
    """Resolve the future with ``result``, or with ``error`` if any, unless it is cancelled."""
    if job.cancelled():
        return
    if error is None:
        job.set_result(result)
    else:
        job.set_exception(error)


class DatabaseJobs:
    """One thread runs all writes in order. Other work runs in the default thread pool."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._writer = _WriterThread(self._loop)
        self._jobs: set[asyncio.Future[Any]] = set()

    def write[Found](self, work: Callable[[], Found]) -> asyncio.Future[Found]:
        """Queue ``work`` for the writer thread."""
        return self._begin(self._writer, work)

    def beside[Found](self, work: Callable[[], Found]) -> asyncio.Future[Found]:
        """Run ``work`` in another thread, concurrently with writes."""
        return self._begin(None, work)

    def _begin[Found](
        self, thread: Executor | None, work: Callable[[], Found]
    ) -> asyncio.Future[Found]:
        """Submit ``work`` to an executor, and return its future, which ``ended`` waits for.

        If ``thread`` is None, the default thread pool is used.
        """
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
        self._writer.close()
