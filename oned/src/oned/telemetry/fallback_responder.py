"""Answers on the admin port while the event loop is blocked by a frozen file system.

The loop cannot avoid that: in SQLite, even a read writes to a mapped file. So a thread accepts the
waiting connections, and answers from the last status. A loop that hangs for another reason gets no
such help, so that a liveness probe or systemd's watchdog still restarts the server.
"""

import asyncio
import json
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from typing import Any

from oned.base.background import until_tick
from oned.base.errors import StorageError
from oned.fitness.impairments import DATABASE
from oned.fitness.problems import concern_of
from oned.telemetry import systemd

BEAT_SECONDS = 0.5
BLOCKED_SECONDS = 1.5
"""The loop counts as blocked after this long without a beat, if the disk hangs too."""

STATUS_SECONDS = 5.0
"""How often the status is copied."""

POLL_SECONDS = 0.05
CLIENT_SECONDS = 0.5
REQUEST_BYTES = 8192

REASON = "the database cannot be written: its file system is frozen, or does not answer"
_PROBES = {"/healthz": "healthy", "/readyz": "ready", "/leader": "leader"}


def build_answer(path: str, last: Mapping[str, Any]) -> tuple[bool, Mapping[str, Any]]:
    """Return whether a request for ``path`` succeeds on a blocked server, and its JSON body.

    ``/livez`` succeeds. So does ``/status`` if there is a ``last`` status, which is returned with
    the database marked as stuck. All other requests fail.
    """
    if path == "/livez":
        return True, {"live": True}
    if path == "/status" and last:
        finding = DATABASE.found(
            "is blocked: its file system is frozen, or does not answer",
            remedy="Thaw or repair the file system, and the server recovers by itself.",
        )
        listed = [asdict(concern_of(finding, last["name"])), *last["problems"]]
        changed = {"database": "stuck", "serving": False, "staleness_seconds": None}
        return True, {**last, **changed, "problems": listed}
    if path in _PROBES:
        return False, {_PROBES[path]: False, "reason": REASON}
    return False, {"error": REASON}


class FallbackResponder:
    """The thread that answers for a blocked loop. Start and stop it on that loop.

    Args:
        sockets: the admin port's listening sockets, which must not block.
        status: returns ``/status``. It is only called on the loop.
        disk_wait: returns how long the disk has not answered. It is called from the thread.
    """

    def __init__(
        self,
        sockets: Sequence[socket.socket],
        status: Callable[[], Mapping[str, Any]],
        disk_wait: Callable[[], float],
    ) -> None:
        self._sockets = sockets
        self._status = status
        self._disk_wait = disk_wait
        self._last: Mapping[str, Any] = {}
        self._beat_at = time.monotonic()
        self._next_copy = self._beat_at
        self._stopped = threading.Event()

    def start(self) -> None:
        """Start the heartbeat on the event loop, and the thread that watches it."""
        asyncio.get_running_loop().call_later(BEAT_SECONDS, self._beat)
        threading.Thread(target=self._watch, name="admin-stand-in", daemon=True).start()

    def stop(self) -> None:
        """Tell the heartbeat and the thread to end, without waiting for them."""
        self._stopped.set()

    def _beat(self) -> None:
        """Record that the event loop runs, schedule the next beat, and copy the status if due."""
        if self._stopped.is_set():
            return
        self._beat_at = time.monotonic()
        asyncio.get_running_loop().call_later(until_tick(BEAT_SECONDS), self._beat)
        if self._beat_at >= self._next_copy:
            self._next_copy = self._beat_at + STATUS_SECONDS
            with suppress(StorageError):  # the store has reported it
                self._last = self._status()

    def _is_blocked(self) -> bool:
        """Return True if the event loop's heartbeat is overdue, and the disk hangs too."""
        is_late = time.monotonic() - self._beat_at >= BLOCKED_SECONDS
        return is_late and self._disk_wait() >= BEAT_SECONDS

    def _pause(self) -> float:
        """Return how long the thread may sleep: until the loop could count as blocked."""
        return max(self._beat_at + BLOCKED_SECONDS - time.monotonic(), POLL_SECONDS)

    def _watch(self) -> None:
        """Until stopped, answer requests and feed systemd's watchdog whenever the loop is
        blocked.
        """
        while not self._stopped.wait(self._pause()):
            if self._is_blocked():
                systemd.notify("WATCHDOG=1")
                for listening in self._sockets:
                    with suppress(OSError, ValueError), listening.accept()[0] as client:
                        self._answer(client)

    def _answer(self, client: socket.socket) -> None:
        """Read one HTTP request from ``client``, and send the response of ``build_answer``."""
        client.settimeout(CLIENT_SECONDS)
        method, target, _ = client.recv(REQUEST_BYTES).decode("latin-1").split(" ", 2)
        is_ok, content = build_answer(target.partition("?")[0], self._last)
        body = json.dumps(content).encode()
        head = (
            f"HTTP/1.1 {'200 OK' if is_ok else '503 Service Unavailable'}\r\nConnection: close\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        client.sendall(head.encode() + (b"" if method == "HEAD" else body))
