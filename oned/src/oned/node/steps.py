"""Schedules a node's steps and background tasks on the event loop.

A step feeds the Raft core its input, and carries out its output: see ``driver``.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import StorageError
from oned.node.server_status import ServerStatus, State
from oned.raft.timing import NEVER

DISTANT_SECONDS = 0.2
"""A timer that is at least this far away is not postponed. A later step replaces it in time."""

_log = structlog.get_logger()


class Steps:
    """One step at a time, while the server is running.

    Args:
        status: the server's status.
        now: see the attribute.
        step: runs one step, given the current time.
        database_failed: called when a step raises a storage error.

    Attributes:
        now: the server's clock.
    """

    def __init__(
        self,
        status: ServerStatus,
        now: Callable[[], float],
        step: Callable[[float], None],
        database_failed: Callable[[StorageError], None],
    ) -> None:
        self._status = status
        self.now = now
        self._step = step
        self._database_failed = database_failed
        self._loop = asyncio.get_running_loop()
        self._is_scheduled = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = NEVER
        self._tasks = Supervisor()

    def schedule(self) -> None:
        """Run a step soon. Several requests before it starts result in one step."""
        if not self._is_scheduled and self._status.state is not State.STOPPED:
            self._is_scheduled = True
            self._loop.call_soon(self._begin)

    def schedule_at(self, deadline: float, now: float) -> None:
        """Run a step at ``deadline`` at the latest.

        This replaces the previous deadline, unless that is earlier and more than
        ``DISTANT_SECONDS`` away.
        """
        if deadline == self._timer_at or now + DISTANT_SECONDS < self._timer_at < deadline:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._timer_at = deadline
        if deadline != NEVER:
            self._timer = self._loop.call_later(max(0.0, deadline - now), self._expired)

    def _expired(self) -> None:
        """Clear the timer that has just fired, and schedule a step."""
        self._timer = None
        self._timer_at = NEVER
        self.schedule()

    def soon(self, work: Callable[[float], None]) -> None:
        """Call ``work`` with the current time in the event loop's next iteration, if the server
        still runs.

        A step uses this to let its queued messages be sent before it continues.
        """
        self._loop.call_soon(self._run, work)

    def _begin(self) -> None:
        """Run the scheduled step, and allow another one to be scheduled."""
        self._is_scheduled = False
        self._run(self._step)

    def _run(self, work: Callable[[float], None]) -> None:
        """Call ``work`` with the current time, if the server is running.

        A storage error goes to ``database_failed``. Any other exception is fatal to the server.
        """
        if self._status.state is not State.RUNNING:
            return
        try:
            work(self.now())
        except StorageError as error:
            self._database_failed(error)
        except Exception as error:  # noqa: BLE001 - the root of everything that this server does
            _log.exception("this server cannot go on")
            self._status.fail(error)

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a background job that shutdown waits for. An error in it is only reported."""
        self._tasks.spawn(getattr(work, "__qualname__", "job"), work)

    def spawn_essential(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a background job that shutdown waits for. An error in it stops the server."""
        self._tasks.essential(getattr(work, "__qualname__", "job"), work, self._status.fail)

    def stop(self) -> None:
        """Cancel the timer. The STOPPED status prevents further steps."""
        if self._timer is not None:
            self._timer.cancel()

    async def ended(self) -> None:
        """Wait for all background tasks."""
        await self._tasks.wait()
