"""The work queue: coalesces wake-ups, and runs one reconciliation at a time per zone.

Each zone has one task, which reconciles and then sleeps until it is woken or due. After errors it
backs off exponentially. An idle zone is only polled, in a queue of its own, so that no event waits
for a poll.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable

import structlog

from onezone_operator.background import Supervisor
from onezone_operator.backoff import Backoff
from onezone_operator.errors import OperatorError
from onezone_operator.handlers.metrics import (
    ERRORS,
    QUEUE_SECONDS,
    ZONES,
    forget_zone,
    note_success,
)
from onezone_operator.handlers.reconciler import Outcome

_UNEXPECTED = "unexpected"

log = structlog.get_logger()
Key = tuple[str, str]


class Wakeups:
    """Schedules reconciliations. ``wake`` may be called from anywhere in the event loop.

    Only one instance, with ``has_metrics``, may report the zones and their queue.
    """

    def __init__(
        self,
        run_pass: Callable[[str, str], Awaitable[Outcome]],
        *,
        concurrent_passes: int,
        backoff_max_seconds: float,
        has_metrics: bool = True,
    ) -> None:
        """Create an empty queue.

        Args:
            run_pass: reconciles one zone, given its namespace and name.
            concurrent_passes: the most zones that are reconciled at the same time. As many more
                may be polled.
            backoff_max_seconds: the longest pause after errors.
            has_metrics: whether this queue updates the metrics of zones and waiting times.
        """
        self._has_metrics = has_metrics
        self._run_pass = run_pass
        self._slots = asyncio.Semaphore(concurrent_passes)
        self._poll_slots = asyncio.Semaphore(concurrent_passes)
        self._backoff = Backoff(0.5, backoff_max_seconds, jitter=0.3)
        self._signals: dict[Key, asyncio.Event] = {}
        self._tasks = Supervisor()
        self._due_since: dict[Key, float] = {}

    def wake(self, namespace: str, name: str) -> None:
        """Schedule a reconciliation of this zone, unless one is already pending."""
        key = (namespace, name)
        if key not in self._signals:
            self._signals[key] = asyncio.Event()
            _ = self._tasks.keep(f"zone {namespace}/{name}", lambda: self._work(key))
            if self._has_metrics:
                ZONES.set(len(self._signals))
        self._due_since.setdefault(key, time.monotonic())
        self._signals[key].set()

    async def stop(self) -> None:
        """Cancel all tasks. The next active replica continues an interrupted reconciliation."""
        await self._tasks.stop()
        for key in list(self._signals):
            self._forget(key)

    async def _work(self, key: Key) -> None:
        """Reconcile one zone whenever it is woken or due, until nothing is left to manage."""
        signal = self._signals[key]
        failures = 0
        while True:
            signal.clear()
            async with self._slots:
                self._note_wait(key)
                outcome = await self._attempt(key)
            failures = failures + 1 if outcome is None else 0
            if outcome is None:
                # Ignore wake-ups during the backoff: errors tend to cause many of them.
                await asyncio.sleep(self._backoff.seconds(failures))
            elif outcome.retry_seconds is not None and outcome.is_idle is not None:
                polls = self._poll(key, outcome.is_idle, outcome.retry_seconds)
                polling = self._tasks.awaited(f"poll {key[0]}/{key[1]}", polls)
                await signal.wait()
                polling.cancel()
            elif outcome.retry_seconds is not None:
                await _wait(signal, outcome.retry_seconds)
            elif not signal.is_set():
                self._forget(key)
                return
            self._due_since.setdefault(key, time.monotonic())

    async def _poll(self, key: Key, is_idle: Callable[[], Awaitable[bool]], seconds: float) -> None:
        """Call ``is_idle`` at this interval until it returns False or fails. Then wake the zone."""
        try:
            while True:
                await asyncio.sleep(seconds)
                async with self._poll_slots:
                    if not await is_idle():
                        break
                if self._has_metrics:
                    note_success(*key)
        except Exception:
            ERRORS.labels(_UNEXPECTED).inc()
            log.exception("poll failed unexpectedly", zone=key[1], namespace=key[0])
        self.wake(*key)

    def _forget(self, key: Key) -> None:
        """Remove a zone whose task ends from the queue and the metrics."""
        del self._signals[key]
        self._due_since.pop(key, None)
        if self._has_metrics:
            forget_zone(*key)
            ZONES.set(len(self._signals))

    def _note_wait(self, key: Key) -> None:
        """Record the time spent in the queue. Later wake-ups count for the next reconciliation."""
        since = self._due_since.pop(key, None)
        if since is not None and self._has_metrics:
            QUEUE_SECONDS.observe(time.monotonic() - since)

    async def _attempt(self, key: Key) -> Outcome | None:
        """Reconcile once. Return None after an error, which is logged only here."""
        namespace, name = key
        try:
            outcome = await self._run_pass(namespace, name)
        except OperatorError as error:
            ERRORS.labels(type(error).__name__).inc()
            log.warning(
                "reconciliation failed",
                zone=name,
                namespace=namespace,
                error=type(error).__name__,
                reason=str(error),
            )
            return None
        except Exception:
            ERRORS.labels(_UNEXPECTED).inc()
            log.exception("reconciliation failed unexpectedly", zone=name, namespace=namespace)
            return None
        if self._has_metrics:
            note_success(namespace, name)
        log.debug("pass", zone=name, namespace=namespace, outcome=outcome.sentence)
        return outcome


async def _wait(signal: asyncio.Event, seconds: float) -> None:
    """Wait for the signal, for at most ``seconds``."""
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(signal.wait(), seconds)
