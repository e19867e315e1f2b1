"""Runs the operator's background tasks, under one policy for errors and shutdown.

It follows ``oned.base.background``, which the operator cannot import. If a task raises an error:

- ``keep`` logs it, and restarts the task after a bounded pause. So one zone or watch never stops
  the others.
- ``essential`` logs it, and stops the process, which would otherwise look healthy and do nothing.
- ``awaited`` leaves it to the code that awaits the task.
"""

import asyncio
import itertools
import os
import signal
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import structlog

from onezone_operator.backoff import Backoff

_BACKOFF = Backoff(0.2, 10.0)

_log = structlog.get_logger()


class Supervisor:
    """Owns the tasks of one component, which calls ``stop`` at shutdown."""

    def __init__(self) -> None:
        self._unfinished: dict[asyncio.Task[None], None] = {}

    def keep(self, name: str, work: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        """Start and return a task that calls ``work`` until one call ends without an exception.

        Each exception is logged, and followed by a pause.
        """
        return self.awaited(name, _restart_until_done(name, work))

    def essential(self, name: str, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that runs ``work`` once. Its error is logged and stops the process."""
        task = self.awaited(name, work)
        task.add_done_callback(_exit_on_error)
        return task

    def awaited(self, name: str, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task whose result the caller collects."""
        task = asyncio.create_task(work, name=name)
        self._unfinished[task] = None
        task.add_done_callback(self._unfinished.pop)
        return task

    async def stop(self) -> None:
        """Cancel all tasks, and wait until they have ended."""
        for task in self._unfinished:
            task.cancel()
        await asyncio.gather(*self._unfinished, return_exceptions=True)


async def first[T](*steps: Awaitable[T]) -> T:
    """Return the result of the step that ends first, and cancel the others."""
    tasks = [asyncio.ensure_future(step) for step in steps]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task.done()).result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _restart_until_done(name: str, work: Callable[[], Awaitable[None]]) -> None:
    """Call ``work`` until it returns. After each exception, log it and pause."""
    for failures in itertools.count(1):
        try:
            await work()
            return
        except Exception:  # noqa: BLE001 - the root of a task
            _log.exception("a background task failed unexpectedly", task=name)
        await asyncio.sleep(_BACKOFF.seconds(failures))


def _exit_on_error(task: asyncio.Task[None]) -> None:
    """If the task has failed, log its error and send this process SIGTERM."""
    if not task.cancelled() and task.exception() is not None:
        _log.critical("the operator cannot go on", exc_info=task.exception())
        os.kill(os.getpid(), signal.SIGTERM)
