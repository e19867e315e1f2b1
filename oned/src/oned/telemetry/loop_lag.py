"""Measures the event loop's lag. A leader that lags by seconds is replaced."""

import asyncio
import time
from collections.abc import Callable

from oned.base.background import until_tick

INTERVAL_SECONDS = 0.1
_UNWATCHED_INTERVAL_SECONDS = 0.5
_WATCHED_SECONDS = 600.0


class LagMonitor:
    """Sets timers, and calls ``late`` with the lag of each in seconds.

    It measures ten times a second for ten minutes after each scrape. Otherwise it measures twice a
    second, when the server wakes anyway.
    """

    def __init__(self, late: Callable[[float], object]) -> None:
        """Prepare to call ``late`` with each measured lag, in seconds."""
        self._late = late
        self._timer: asyncio.TimerHandle | None = None
        self._watched_until = 0.0

    def start(self) -> None:
        """Schedule the next measurement. Measurements then repeat until ``stop``."""
        now = time.monotonic()
        is_watched = now < self._watched_until
        pause = INTERVAL_SECONDS if is_watched else until_tick(_UNWATCHED_INTERVAL_SECONDS)
        self._timer = asyncio.get_running_loop().call_later(pause, self._beat, now + pause)

    def note_scrape(self) -> None:
        """Measure more often for the next ``_WATCHED_SECONDS``, because the metrics are being
        read.
        """
        now = time.monotonic()
        was_watched = now < self._watched_until
        self._watched_until = now + _WATCHED_SECONDS
        if self._timer is not None and not was_watched:
            self._timer.cancel()
            self.start()

    def _beat(self, due: float) -> None:
        """Report how long after ``due`` this timer has fired, and schedule the next."""
        self._late(max(0.0, time.monotonic() - due))
        self.start()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
