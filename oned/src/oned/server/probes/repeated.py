"""The base of probes that repeat a check of their own server.

A fault of all servers, such as a switch that restarts or a file that is still being copied, ends on
one after the other. So the first to recover stays impaired for a moment, and the leader stays.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

from oned.fitness.probe import Probe

F = TypeVar("F")

CHECK_SECONDS = 0.5

FAILURES = 2
"""This many checks in a row must fail."""

LINGER_SECONDS = 4.0
"""How long a server that has recovered waits for peers that still fail.

With the time that a leader waits anyway, it still hands over within ten seconds.
"""


class Repeated(Probe[F]):
    """Runs ``check`` again and again.

    Attributes:
        failures: how many checks in a row have failed.
    """

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self.now = now
        self.failures = 0
        self._fault = ""
        self._failed_at = -math.inf
        self._sooner = asyncio.Event()

    async def check(self) -> str:
        """Return what is wrong with this server, as a finding's detail, or ""."""
        raise NotImplementedError

    async def run(self) -> None:
        while True:
            self._sooner.clear()
            await self.step()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CHECK_SECONDS):
                    await self._sooner.wait()

    async def step(self) -> None:
        """Check once, and record the result."""
        fault = await self.check()
        self.failures = self.failures + 1 if fault else 0
        if self.fails:
            self._fault, self._failed_at = fault, self.now()

    def hurry(self) -> None:
        self._sooner.set()

    @property
    def fails(self) -> bool:
        return self.failures >= FAILURES

    def fault(self, peers_fail: Iterable[bool]) -> str:
        """Return the detail of the finding, or "", given ``fails`` of each peer."""
        lingers = self.now() - self._failed_at < LINGER_SECONDS and any(peers_fail)
        return self._fault if self.fails or lingers else ""
