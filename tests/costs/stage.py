"""Runs several event loops in turns, on simulated time that passes only while all of them wait.

Their sockets and files are real. ``take_over`` replaces the clocks and threads of the whole
process, so it is for a process that does nothing else.
"""

import asyncio
import math
import os
import selectors
import socket
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from typing import Any, override

THREAD_SECONDS = 0.0005
"""How long work in another thread takes: about one sync of a good disk."""


class _Selector(selectors.EpollSelector):
    """Never blocks. ``idle_seconds`` is how long its loop would have, in the last turn."""

    idle_seconds = 0.0

    @override
    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        events = super().select(0)
        self.idle_seconds = 0.0 if events else math.inf if timeout is None else timeout
        return events


class Loop(asyncio.SelectorEventLoop):
    """An event loop that runs the work of threads itself, in order."""

    def __init__(self) -> None:
        self.selector = _Selector()
        super().__init__(self.selector)

    @override
    def run_in_executor[T](  # type: ignore[override]
        self, executor: Executor | None, func: Callable[..., T], *args: Any
    ) -> asyncio.Future[T]:
        done: asyncio.Future[T] = self.create_future()

        def work() -> None:
            if not done.cancelled():
                try:
                    done.set_result(func(*args))
                except Exception as error:  # noqa: BLE001 (the caller gets it)
                    done.set_exception(error)

        self.call_later(THREAD_SECONDS, self.call_soon, work)
        return done

    def turn(self) -> float:
        """Run what is ready, and return for how many seconds there is nothing more to do."""
        asyncio.events._set_running_loop(self)
        try:
            self._run_once()  # type: ignore[attr-defined]
        finally:
            asyncio.events._set_running_loop(None)
        return self.selector.idle_seconds


class Stage:
    """The loops and their clock. ``running`` is the loop whose turn it is."""

    def __init__(self) -> None:
        self.now = 1000.0
        self.running: Loop | None = None
        self._loops: list[Loop] = []
        with socket.create_server(("127.0.0.1", 0)) as server:
            self._near = socket.create_connection(server.getsockname())
            self._far, _ = server.accept()
        self._near.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def take_over(self) -> None:
        """Give this process the simulated clock, and let it start no thread.

        Call this before importing ``oned``, which binds the clock's functions.
        """
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
        # Certificates need about the real date, and periodic work the same phase in every run.
        epoch = math.ceil(time.time() / 3600) * 3600
        time.monotonic = lambda: self.now
        time.time = lambda: epoch + self.now
        threading.Thread.start = lambda _self: None  # type: ignore[assignment,method-assign]

    def add_loop(self) -> Loop:
        self._loops.append(loop := Loop())
        return loop

    def complete[T](self, loop: Loop, work: Coroutine[Any, Any, T], seconds: float = 300) -> T:
        """Run all loops until ``work`` has ended on ``loop``, or raise ``TimeoutError``."""
        task, end = loop.create_task(work), self.now + seconds
        while not task.done():
            if self.now > end:
                raise TimeoutError(f"{work} has not ended in {seconds} simulated seconds")
            if self._round() and self._flush() and (idle := self._round()):
                self.now += idle
        return task.result()

    def _round(self) -> float:
        """Give each loop a turn, and return for how many seconds all of them are idle."""
        idle = math.inf
        for self.running in self._loops:  # noqa: B020
            idle = min(idle, self.running.turn())
        self.running = None
        return idle

    def _flush(self) -> bytes:
        """Wait for the packets that a busy kernel has deferred. On one CPU, they stay in order."""
        self._near.send(b".")
        return self._far.recv(1)
