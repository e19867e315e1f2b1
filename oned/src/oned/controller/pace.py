"""A rate limiter that spaces out work which would otherwise all begin at the same moment."""

import asyncio
import math

BURST = 4
"""How many callers pass without delay after an idle time, or after the event loop was late."""


class Pace:
    """Lets one caller pass every ``seconds``, in order of arrival.

    Unlike a pool of slots, it cannot be blocked by work that hangs. A queue also advances by at
    most one caller in each iteration of the event loop, so a busy server takes on less.
    """

    def __init__(self, seconds: float) -> None:
        """Create a limiter that lets one caller proceed every ``seconds``, after a short initial
        burst.
        """
        self._seconds = seconds
        self._last = -math.inf
        self._turn = asyncio.Lock()

    async def wait(self) -> None:
        """Wait until the rate limit lets this caller proceed."""
        async with self._turn:
            if (early := self.take()) > self._seconds / 2:
                await asyncio.sleep(early)

    def take(self) -> float:
        """Reserve the next time slot without waiting, and return the seconds until it begins.

        The result is negative if it has begun. Later callers are delayed by one slot.
        """
        now = asyncio.get_running_loop().time()
        self._last = max(self._last, now - BURST * self._seconds) + self._seconds
        return self._last - now
