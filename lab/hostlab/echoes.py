"""A client that keeps asking an echo server, to measure how long a path is interrupted."""

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from threading import Event, Thread
from typing import Self

_INTERVAL_SECONDS = 0.02


class Pauses:
    """Calls ``ask`` fifty times a second during a block. An ``OSError`` is a missing answer.

    Attributes:
        longest: the most seconds without an answer, up to the end of the block.
    """

    def __init__(self, ask: Callable[[], object]) -> None:
        self.longest = 0.0
        self._ask = ask
        self._answers = 0
        self._answered_at = time.monotonic()
        self._over = Event()
        self._thread = Thread(target=self._run)

    def __enter__(self) -> Self:
        self._thread.start()
        try:
            self.wait_for_answers()
        except TimeoutError:
            self.__exit__()
            raise
        self.longest = 0
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()
        self.longest = max(self.longest, time.monotonic() - self._answered_at)

    def wait_for_answers(self, count: int = 10, seconds: float = 30) -> None:
        """Return after so many further answers, or raise ``TimeoutError``."""
        goal, deadline = self._answers + count, time.monotonic() + seconds
        while self._answers < goal:
            if time.monotonic() > deadline:
                raise TimeoutError(f"no answers for {seconds} seconds")
            time.sleep(_INTERVAL_SECONDS)

    def _run(self) -> None:
        while not self._over.wait(_INTERVAL_SECONDS):
            with suppress(OSError):
                self._ask()
                now = time.monotonic()
                self.longest = max(self.longest, now - self._answered_at)
                self._answered_at = now
                self._answers += 1


def echo(client: socket.socket, server: socket.socket) -> None:
    """Send a byte from a connected client to the server's socket, and back."""
    client.send(b".")
    _, sender = server.recvfrom(100)
    server.sendto(b".", sender) if sender else server.send(b".")
    client.recv(100)
