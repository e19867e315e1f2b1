"""Runs the leader's background tasks, each under a key, until its Raft term ends."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from functools import partial

import structlog

from oned.base.background import Retry, Supervisor
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import OnedError
from oned.model.calls.failures import Failure
from oned.transactions.fair_scheduling import Turns, Work

_log = structlog.get_logger()


class Tasks:
    """Runs one task per key, and retries each until it returns or is cancelled.

    The tasks get the event loop in limited rounds, since thousands may be ready together and must
    not delay Raft's heartbeats. They share one scheduling account, which keeps them in order of
    arrival, so the scheduler cannot outrun its own orders. The rounds are shorter while a light
    user is among the API's ``clients``, because one write has to wait for several rounds.
    """

    def __init__(self, now: Callable[[], float] = SYSTEM.now, clients: Turns | None = None) -> None:
        self._turns = Turns(now, clients)
        self._supervisor = Supervisor("a task of the leader failed unexpectedly")

    def __contains__(self, key: Hashable) -> bool:
        return key in self._supervisor

    def start(self, key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
        """Run ``work`` in the background, retrying after errors.

        Cancel any task with the same key.
        """
        kind = key[0] if isinstance(key, tuple) else key
        name = kind if isinstance(kind, str) else type(kind).__name__
        self._supervisor.keep(name, partial(self._attempt, key, work), key=key, task=key)

    async def wait_for(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run ``work`` as a task, and return when it has ended or was cancelled."""
        self.start(key := (work.__name__, object()), work)
        await asyncio.wait([self._supervisor[key]])

    def cancel(self, key: Hashable) -> None:
        self._supervisor.cancel(key)

    def cancel_all(self) -> None:
        self._supervisor.cancel_all()

    async def ended(self) -> None:
        """Wait for all tasks, including the cancelled ones."""
        await self._supervisor.wait()

    async def _attempt(self, key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
        """Run ``work`` once, and raise ``Retry`` after an expected error.

        All these tasks share a limited part of the event loop's time, so that they cannot delay
        Raft.
        """
        await self._turns.run(Work(self._turns.account(None)), _run_once(key, work))


async def _run_once(key: Hashable, work: Callable[[], Awaitable[None]]) -> None:
    """Run ``work``. After an expected error, log a warning and raise ``Retry``."""
    try:
        await work()
    except (OnedError, Failure) as error:
        _log.warning("a task of the leader is retried", task=key, error=str(error))
        raise Retry from None
