"""One timer for all open pages: a server wakes twice a second, however many there are."""

import asyncio

TICK_SECONDS = 0.5
"""The interval of heartbeats, and of looking for changes."""


class Ticks:
    """A shared timer, which runs only while a task waits for it."""

    def __init__(self) -> None:
        self._coming: asyncio.Event | None = None

    async def next(self) -> None:
        """Wait for the next tick, which is at most ``TICK_SECONDS`` away."""
        if self._coming is None:
            self._coming = asyncio.Event()
            asyncio.get_running_loop().call_later(TICK_SECONDS, self._tick, self._coming)
        await self._coming.wait()

    def _tick(self, event: asyncio.Event) -> None:
        """Wake all tasks that wait for this tick. The next waiter starts a new timer."""
        self._coming = None
        event.set()
