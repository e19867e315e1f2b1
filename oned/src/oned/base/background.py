"""Runs all background tasks of a server, under one policy for errors and shutdown.

Each component owns a ``Supervisor``. The method that starts a task decides what happens if the
task raises an exception, which is a bug unless some caller awaits the task:

- ``keep`` and ``repeat`` report the error, and restart the task after a bounded pause. Use them for
  every loop. All servers run the same code on the same data, so a bug that stopped one server
  could stop the whole zone.
- ``spawn`` reports the error. Use it for a single job that its owner starts again when needed.
- ``essential`` stops the server. Use it only if the server's data cannot be trusted afterwards.
- ``awaited`` leaves the error to the code that awaits the task.

To report an error is to log it with its traceback, and to count it. A task that keeps failing is
listed as the standing problem ``task_failing``, so that its server does not look healthy.

At shutdown, each component calls ``stop``, or ``wait`` for jobs that must not be interrupted.
``oned.server.assembly`` stops the components in order.

Failures are counted by the task's ``name``, and logged with its ``fields``. Starting a task with a
``key`` cancels the supervisor's previous task with that key.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from functools import partial
from typing import Any, Self
from weakref import WeakKeyDictionary

import structlog

from oned.agent.backoff import Backoff

RETRY_SECONDS = (0.2, 10.0)
"""The first and the longest pause before a failed task is restarted. It doubles each time."""

_RECENT_SECONDS = 300.0
"""How long a failure counts, both for the length of the next pause and for ``failing``."""

_FAILURES_LISTED = 3
_FAILED = "a background task failed unexpectedly"
_BACKOFF = Backoff(*RETRY_SECONDS)

_failure_times = WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, deque[float]]]()
"""When each task last failed. It is kept by event loop, since the simulator runs many servers."""

_log = structlog.get_logger()


class Retry(Exception):
    """Raised by a task of ``keep`` after an expected failure, to be restarted without a report."""


class Supervisor:
    """Owns the tasks of one component. As an ``async with`` block, it stops them at the exit.

    A task's ``name`` must be a constant: failures are counted by name, and shown without a login.
    IDs go into ``fields``, which are only logged. A task with a ``key`` cancels and replaces the
    previous one with that key.

    Args:
        event: the log message for a task that fails.
    """

    def __init__(self, event: str = _FAILED) -> None:
        """Create a supervisor without tasks. ``event`` is the log message for a task that fails."""
        self._event = event
        # Not a set: the simulator needs tasks to be cancelled in a reproducible order.
        self._unfinished: dict[asyncio.Task[Any], bool] = {}
        """Each task that has not ended, and whether it has been cancelled."""
        self._by_key: dict[Hashable, asyncio.Task[Any]] = {}

    def __contains__(self, key: Hashable) -> bool:
        """Return True if the task with this key has neither ended nor been cancelled."""
        return self.get(key) is not None

    def __getitem__(self, key: Hashable) -> asyncio.Task[Any]:
        """Return the task that has just been started with this key."""
        return self._by_key[key]

    def get(self, key: Hashable) -> asyncio.Task[Any] | None:
        """Return the task with this key, or None if it has ended or been cancelled."""
        task = self._by_key.get(key)
        return None if task is None or task.done() else task

    @property
    def count(self) -> int:
        """The number of tasks that have not ended, including cancelled ones that clean up."""
        return sum(not task.done() for task in self._unfinished)

    def keep(
        self,
        name: str,
        work: Callable[[], Awaitable[object]],
        *,
        key: Hashable = None,
        **fields: object,
    ) -> None:
        """Start a task that calls ``work``, and retries after each exception until ``work``
        returns.
        """
        _ = self._start(name, self._restart_until_done(name, work, fields), key, None)

    def repeat(
        self,
        name: str,
        work: Callable[[], Awaitable[object]],
        seconds: float,
        *,
        aligned: bool = False,
    ) -> None:
        """Start a task that calls ``work`` now, and again ``seconds`` after each return.

        If ``aligned``, the pause varies to share a wake-up with other loops: see ``until_tick``.
        """

        async def loop() -> None:
            """Call ``work`` forever, with a pause after each call."""
            while True:
                await work()
                await asyncio.sleep(until_tick(seconds) if aligned else seconds)

        self.keep(name, loop)

    def spawn(
        self, name: str, work: Coroutine[Any, Any, Any], *, key: Hashable = None, **fields: object
    ) -> None:
        """Start a task that runs ``work`` once. Its error is reported."""
        _ = self._start(name, work, key, lambda _error: self.report(name, **fields))

    def essential(
        self, name: str, work: Coroutine[Any, Any, None], stop_server: Callable[[Exception], None]
    ) -> None:
        """Start a task that runs ``work`` once. Its error is logged and stops the server."""

        def fail(error: Exception) -> None:
            """Log the task's exception, and pass it to ``stop_server``."""
            _log.exception("this server cannot go on", task=name)
            stop_server(error)

        _ = self._start(name, work, None, fail)

    def awaited[T](
        self, name: str, work: Coroutine[Any, Any, T], *, key: Hashable = None
    ) -> asyncio.Task[T]:
        """Start a task whose result the caller collects. Its error is not logged here."""
        return self._start(name, work, key, None)

    def report(self, name: str, **fields: object) -> None:
        """Log the exception that is being handled, and count it as a failure of task ``name``."""
        _log.exception(self._event, **{"task": name, **fields})
        loop = asyncio.get_running_loop()
        by_name = _failure_times.setdefault(loop, {})
        by_name.setdefault(name, deque(maxlen=_FAILURES_LISTED)).append(loop.time())

    def cancel(self, key: Hashable) -> None:
        """Cancel the task with this key, if there is one, without waiting for its end."""
        if (task := self._by_key.pop(key, None)) is not None:
            self._cancel_once(task)

    def cancel_all(self) -> None:
        """Cancel all tasks, without waiting for their end. New ones may be started afterwards."""
        self._by_key.clear()
        for task in self._unfinished:
            self._cancel_once(task)

    def _cancel_once(self, task: asyncio.Task[Any]) -> None:
        """Cancel a task, unless that was done: a second time would interrupt its clean-up."""
        if not self._unfinished[task]:
            self._unfinished[task] = True
            task.cancel()

    async def wait(self, seconds: float | None = None) -> bool:
        """Wait for the current tasks to end. Return False if some still run after ``seconds``."""
        if not self._unfinished:
            return True
        _, pending = await asyncio.wait(self._unfinished, timeout=seconds)
        return not pending

    async def stop(self) -> None:
        """Cancel all tasks, and wait until they have ended."""
        self.cancel_all()
        if self._unfinished:
            await asyncio.gather(*self._unfinished, return_exceptions=True)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Cancel all tasks, and wait until they have ended."""
        await self.stop()

    def _start[T](
        self,
        name: str,
        work: Coroutine[Any, Any, T],
        key: Hashable,
        on_error: Callable[[Exception], None] | None,
    ) -> asyncio.Task[T]:
        """Create and return a task, and hold a reference to it until it ends.

        The previous task with the same ``key`` is cancelled. If the new task raises an exception,
        ``on_error`` is called with it.
        """
        self.cancel(key)
        task = asyncio.create_task(work, name=name)
        self._unfinished[task] = False
        if key is not None:
            self._by_key[key] = task
        task.add_done_callback(partial(self._forget, key, on_error))
        return task

    def _forget(
        self, key: Hashable, on_error: Callable[[Exception], None] | None, task: asyncio.Task[Any]
    ) -> None:
        """Drop a task that has ended, and pass its exception, if any, to ``on_error``."""
        del self._unfinished[task]
        if self._by_key.get(key) is task:
            del self._by_key[key]
        if task.cancelled() or task.exception() is None or on_error is None:
            return
        try:
            task.result()
        except Exception as error:  # noqa: BLE001 - the root of a task
            on_error(error)

    async def _restart_until_done(
        self, name: str, work: Callable[[], Awaitable[object]], fields: dict[str, object]
    ) -> None:
        """Call ``work`` until it returns, with a growing pause after each exception.

        Each exception other than ``Retry`` is reported.
        """
        pause = failed_at = 0.0
        while True:
            try:
                await work()
                return
            except Retry:
                pass
            except Exception:  # noqa: BLE001 - the root of a task
                self.report(name, **fields)
            now = asyncio.get_running_loop().time()
            pause = _BACKOFF.after(pause if now - failed_at < _RECENT_SECONDS else 0.0)
            failed_at = now
            await asyncio.sleep(pause)


def until_tick(seconds: float) -> float:
    """Return how long a loop that polls every ``seconds`` should sleep now.

    The pause ends at a multiple of ``seconds`` on the event loop's clock, and lasts 0.5 to 1.5
    times ``seconds``. So all such loops share their wake-ups, which cost more than most polls.
    """
    if not seconds:
        return 0.0
    return 1.5 * seconds - (asyncio.get_running_loop().time() + seconds / 2) % seconds


def failing() -> list[str]:
    """Return the names of this server's tasks that failed three times in the last five minutes.

    Outside of a server's event loop, the list is empty.
    """
    try:
        loop = asyncio.get_running_loop()
    except RuntimeError:
        return []
    return sorted(
        name
        for name, times in _failure_times.get(loop, {}).items()
        if len(times) == _FAILURES_LISTED and loop.time() - times[0] < _RECENT_SECONDS
    )


async def first[T](*works: Coroutine[Any, Any, T]) -> T:
    """Run coroutines until one ends, stop the others, and return its result or raise its error."""
    async with Supervisor() as supervisor:
        tasks = [supervisor.awaited("one of several", work) for work in works]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return next(task for task in tasks if task.done()).result()
