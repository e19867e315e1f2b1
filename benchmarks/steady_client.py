"""A client that tries a write on a new connection at a fixed rate, whatever became of the last."""

import asyncio
import itertools
import ssl
import threading
import time
from dataclasses import dataclass

from benchmarks.generator import RECEIVE_BYTES, HttpCalls, Load

INTERVAL_SECONDS = 0.05
ATTEMPT_SECONDS = 5.0
"""An attempt's timeout, which also limits how many are open."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """Times are monotonic. ``error`` is empty if the write was acknowledged."""

    began: float
    ended: float
    error: str


class SteadyClient:
    """Writes in a thread until it is closed, over HTTPS if it is given a context ``tls``.

    Attributes:
        attempts: those that have ended, in that order.
    """

    def __init__(self, load: Load, tls: ssl.SSLContext | None = None) -> None:
        self.attempts: list[Attempt] = []
        self._load, self._tls = load, tls
        self._is_closing = False
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()), daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closing = True
        self._thread.join()

    def has_written(self, since: float) -> bool:
        """Whether a write that began after this time was acknowledged."""
        return any(each.began > since and not each.error for each in self.attempts)

    def longest_pause(self, since: float) -> float:
        """The longest time without an acknowledgement, from ``since`` to the last one."""
        times = [each.ended for each in self.attempts if each.ended > since and not each.error]
        return max(later - earlier for earlier, later in itertools.pairwise([since, *times]))

    async def _run(self) -> None:
        running: set[asyncio.Task[None]] = set()
        while not self._is_closing:
            task = asyncio.create_task(self._attempt())
            running.add(task)
            task.add_done_callback(running.discard)
            await asyncio.sleep(INTERVAL_SECONDS)

    async def _attempt(self) -> None:
        began = time.monotonic()
        try:
            async with asyncio.timeout(ATTEMPT_SECONDS):
                error = await self._write()
        except OSError as failure:
            error = repr(failure)
        self.attempts.append(Attempt(began, time.monotonic(), error))

    async def _write(self) -> str:
        load = self._load
        calls = HttpCalls(load.calls[0], load.success)
        reader, writer = await asyncio.open_connection(load.host, load.port, ssl=self._tls)
        try:
            writer.write(calls.call())
            while data := await reader.read(RECEIVE_BYTES):
                if outcome := calls.feed(data):
                    return "" if outcome[0] else outcome[1] or "an empty answer"
        finally:
            writer.transport.abort()  # TLS would wait for a dead server's goodbye.
        return "closed without an answer"
