"""Holds the operator's Lease, and runs the work only while it is held.

The work starts after the Lease is acquired, with freshly read facts, and is cancelled when the
Lease is lost. In addition, ``check`` precedes every write, so that a process that resumes after a
long pause in the middle of a reconciliation writes nothing.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

import structlog

from onezone_operator.background import Supervisor
from onezone_operator.errors import Conflict, KubeError, NotLeading
from onezone_operator.handlers.metrics import LEADING
from onezone_operator.kube import LeaseClient
from onezone_operator.models.lease import LeaseFacts
from onezone_operator.reconcile.leader_election import (
    RENEW_DEADLINE_SECONDS,
    RENEW_SECONDS,
    RETRY_SECONDS,
    Acquire,
    Renew,
    Stand,
    decide,
    may_write,
)

RELEASE_SECONDS = 2.0
"""Timeout for releasing the Lease at shutdown. If that fails, the others wait until it expires."""

log = structlog.get_logger()


class LeaseHolder:
    """Leader election among the operator's replicas. ``run`` runs until it is cancelled.

    Args:
        lease: None if no Lease is used, and this is the only replica.
        clock: monotonic seconds.
    """

    def __init__(
        self, lease: LeaseClient | None, *, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Prepare the leader election, which ``run`` starts.

        ``lease`` is None if this is the only replica, which is then always active. ``clock``
        returns monotonic seconds.
        """
        self._lease = lease
        self._clock = clock
        self._renewed: float | None = None
        self._problem: str | None = None
        self._seen = ""
        self._seen_since = 0.0

    def check(self) -> None:
        """Check that this process may write. Call it before every write.

        Raises:
            NotLeading: another replica may be active.
        """
        if self._lease is None:
            return
        before = None if self._renewed is None else self._clock() - self._renewed
        if not may_write(renewed_before_seconds=before):
            raise NotLeading("this operator does not hold the Lease")

    def find_problem(self) -> str | None:
        """Return the error that keeps this process from using the Lease, or None."""
        return self._problem

    async def run(self, work: Callable[[], AbstractAsyncContextManager[None]]) -> None:
        """Enter the context ``work()`` whenever the Lease is acquired, and exit it when it is lost.

        This runs until it is cancelled. If no Lease is configured, the context is entered
        immediately.
        """
        lease = self._lease
        if lease is None:
            await _work(work)
            return
        while True:
            try:
                held = await self._acquire(lease)
                self._problem = None
                await self._hold(lease, held, work)
            except KubeError as error:
                log.warning("the Lease cannot be had", reason=str(error))
                self._problem = f"Cannot use the Lease: {error.said}"
                await asyncio.sleep(RETRY_SECONDS)

    async def _acquire(self, lease: LeaseClient) -> LeaseFacts:
        """Wait until the Lease is free, acquire it, and return its new state."""
        logged_holder = ""
        while True:
            sent = self._clock()
            current = await lease.read()
            intent = decide(current, me=lease.identity, unchanged_seconds=self._unchanged(current))
            with contextlib.suppress(Conflict):
                match intent:
                    case Acquire(transitions=transitions):
                        held = await (
                            lease.create()
                            if current is None
                            else lease.acquire(current, transitions)
                        )
                        self._renewed = sent
                        log.info("took the lease", identity=lease.identity, before=logged_holder)
                        return held
                    case Renew():
                        assert current is not None
                        held = await lease.renew(current)
                        self._renewed = sent
                        return held
                    case Stand(seconds=seconds):
                        assert current is not None
                        self._problem = None
                        if logged_holder != current.holder:
                            logged_holder = current.holder
                            log.info("standing by", holder=logged_holder)
                        await _wait(lease, current, seconds)

    def _unchanged(self, current: LeaseFacts | None) -> float:
        """Return for how many seconds this process has seen the Lease at the version of
        ``current``.

        A new version is remembered, and restarts the count.
        """
        version = current.version if current is not None else ""
        if version != self._seen:
            self._seen = version
            self._seen_since = self._clock()
        return self._clock() - self._seen_since

    async def _hold(
        self,
        lease: LeaseClient,
        held: LeaseFacts,
        work: Callable[[], AbstractAsyncContextManager[None]],
    ) -> None:
        """Run the work and renew the Lease, until it is lost, the work fails, or this is cancelled.

        In each case, block further writes, cancel the work, and try to release the Lease.
        """
        tasks = Supervisor()
        working = tasks.awaited("work", _work(work))
        try:
            while True:
                done, _ = await asyncio.wait({working}, timeout=RENEW_SECONDS)
                if done:
                    working.result()
                current = await self._renew(lease, held)
                if current is None:
                    log.warning("lost the lease")
                    return
                held = current
        finally:
            # Block writes first, because cancellation is not immediate.
            self._renewed = None
            await tasks.stop()
            await _release(lease, held)

    async def _renew(self, lease: LeaseClient, held: LeaseFacts) -> LeaseFacts | None:
        """Renew the Lease, with retries until the deadline. Return its state, or None if lost."""
        assert self._renewed is not None
        while (left := self._renewed + RENEW_DEADLINE_SECONDS - self._clock()) > 0:
            sent = self._clock()
            try:
                async with asyncio.timeout(left):
                    renewed = await lease.renew(held)
            except Conflict:
                # The response to our own renewal may have been lost: check who the holder is.
                current = await lease.read()
                if current is None or current.holder != lease.identity:
                    return None
                held = current
            except (KubeError, TimeoutError) as error:
                log.warning("the lease was not renewed", reason=str(error) or "timed out")
                await asyncio.sleep(min(RETRY_SECONDS, max(left, 0)))
            else:
                self._renewed = sent
                return renewed
        return None


async def _wait(lease: LeaseClient, current: LeaseFacts, seconds: float) -> None:
    """Wait until the Lease changes, for at most ``seconds``."""
    started = time.monotonic()
    try:
        async with asyncio.timeout(seconds):
            await lease.wait_until_changed(current)
    except TimeoutError:
        return
    except KubeError:
        await asyncio.sleep(max(seconds - (time.monotonic() - started), 0))


async def _release(lease: LeaseClient, held: LeaseFacts) -> None:
    """Try to release the Lease within ``RELEASE_SECONDS``. A failure is only logged."""
    try:
        async with asyncio.timeout(RELEASE_SECONDS):
            await lease.release(held)
    except (KubeError, TimeoutError) as error:
        log.info("the lease was not given back", reason=str(error) or "timed out")
    else:
        log.info("gave the lease back")


async def _work(work: Callable[[], AbstractAsyncContextManager[None]]) -> None:
    """Stay in the context ``work()`` until cancelled, with the metric ``LEADING`` set to 1."""
    LEADING.set(1)
    try:
        async with work():
            await asyncio.Event().wait()
    finally:
        LEADING.set(0)
