"""Measures the event loop's lag. A leader that lags by seconds is replaced."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

INTERVAL_SECONDS = 0.1


class LagMonitor:
    """Measures ten times a second, and calls ``late`` with the lag in seconds."""

    def __init__(self, late: Callable[[float], object]) -> None:
        self._late = late
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        due = time.monotonic() + INTERVAL_SECONDS
        self._timer = asyncio.get_running_loop().call_later(INTERVAL_SECONDS, self._beat, due)

    def _beat(self, due: float) -> None:
        self._late(max(0.0, time.monotonic() - due))
        self.start()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
