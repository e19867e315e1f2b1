"""Background work that ends with a term."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable

import structlog

from oned.agent.backoff import Backoff
from oned.clock_and_rng import SYSTEM
from oned.errors import OnedError
from oned.model.calls.failures import Failure
from oned.transactions.fair_scheduling import Turns, Work

RETRY_SECONDS = (0.2, 10.0)
"""The first and the longest pause before a failed task is retried."""

_log = structlog.get_logger()


class Tasks:
    """Runs one task per key, and retries each until it returns or is cancelled.

    They take turns, since thousands may be ready at once and must not delay Raft's heartbeats. One
    account keeps them in order of arrival, so the scheduler cannot outrun its own orders. Their
    rounds are short while one of the ``clients`` is a modest user, whose write needs several.
    """

    def __init__(self, now: Callable[[], float] = SYSTEM.now, clients: Turns | None = None) -> None:
        self._turns = Turns(now, clients)
        self._current: dict[Hashable, asyncio.Task[None]] = {}
        self._unfinished: set[asyncio.Task[None]] = set()

    def __contains__(self, key: Hashable) -> bool:
        return key in self._current

    def start(self, key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
        """Start ``work``, cancelling any task with the same key."""
        self.cancel(key)
        task = self._current[key] = asyncio.create_task(self._run(key, work))
        self._unfinished.add(task)
        task.add_done_callback(lambda _: self._forget(key, task))

    async def wait_for(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run ``work`` as a task, and return when it has ended or was cancelled."""
        self.start(key := (work.__name__, object()), work)
        await asyncio.wait([self._current[key]])

    def cancel(self, key: Hashable) -> None:
        if task := self._current.pop(key, None):
            task.cancel()

    def cancel_all(self) -> None:
        for key in list(self._current):
            self.cancel(key)

    async def ended(self) -> None:
        """Wait for all tasks, including the cancelled ones."""
        if self._unfinished:
            await asyncio.wait(self._unfinished)

    async def _run(self, key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
        await self._turns.run(Work(self._turns.account(None)), _until_done(key, work))

    def _forget(self, key: Hashable, task: asyncio.Task[None]) -> None:
        self._unfinished.remove(task)
        if self._current.get(key) is task:
            del self._current[key]


async def _until_done(key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
    pauses = iter(Backoff(*RETRY_SECONDS))
    while True:
        try:
            return await work()
        except (OnedError, Failure) as error:
            _log.warning("a task of the leader is retried", task=key, error=str(error))
        except Exception:  # noqa: BLE001  # the root of a task: one VM must not stop the others
            _log.exception("a task of the leader failed unexpectedly", task=key)
        await asyncio.sleep(next(pauses))
