"""Serves the usual HTTP request of a call without aiohttp.

Without it, a write of ``benchmarks.together`` costs the leader 30 % more CPU time, a read 80 %.

It accepts a strict subset of what aiohttp does: a short POST to ``PATH`` with the few headers that
clients send. It never reports an error. At the first other request, it passes the connection and
all unread bytes to aiohttp, for good.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import cast

import structlog

from oned.api.short_response import head, whole
from oned.net.http import Handler, can_half_close

PATH = "/RPC2"

HEAD_MAX = 1024
"""Bytes of the request line and the headers."""

BODY_SECONDS = 0.05
"""How long a body may follow its headers. A slower one is left to aiohttp and its timeouts."""

_REQUEST_LINE = b"POST %b HTTP/1.1" % PATH.encode()
_HEADER = re.compile(
    rb"(?:host: [a-z0-9.:\[\]-]+|content-length: [0-9]{1,6}|connection: (?:keep-alive|close)"
    rb"|(?:accept|accept-encoding|content-type|user-agent|x-forwarded-for): [!-~][ -~]*)"
)
_FAILED = b"HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

_log = structlog.get_logger()


@lru_cache(maxsize=256)
def read_head(text: bytes) -> tuple[int, bool, str] | None:
    """Return the body's length, whether the connection stays open, and ``X-Forwarded-For``.

    Return None if the request is not simple.
    """
    first, *lines = text.split(b"\r\n")
    if first != _REQUEST_LINE or not all(_HEADER.fullmatch(line.lower()) for line in lines):
        return None
    headers = dict(line.lower().split(b": ", 1) for line in lines)
    if len(headers) < len(lines) or not headers.keys() >= {b"host", b"content-length"}:
        return None
    stays_open = headers.get(b"connection") != b"close"
    forwarded_for = headers.get(b"x-forwarded-for", b"")
    return int(headers[b"content-length"]), stays_open, forwarded_for.decode()


class SimpleConnection(asyncio.Protocol):
    """A connection that has had only simple requests. It serves one at a time.

    Args:
        handler: aiohttp's protocol for this connection, which has not seen it yet.
        answer: sends the response to a request's body.
        connections: the open connections. This one adds itself, and removes itself when it closes
            or goes to aiohttp.
        body_max: bytes of a simple request's body.
        idle_seconds: it is closed after so long without a request.

    Attributes:
        address: of the connection's other end.
        forwarded_for: the current request's ``X-Forwarded-For``.
        stays_open: if not, the connection is closed after the current response.
    """

    def __init__(
        self,
        handler: Handler,
        answer: Callable[[SimpleConnection, bytes], Awaitable[None]],
        connections: set[SimpleConnection],
        *,
        body_max: int,
        idle_seconds: float,
    ) -> None:
        self.handler = handler
        self.address = self.forwarded_for = ""
        self.stays_open = True
        self._answer = answer
        self._connections = connections
        self._body_max = body_max
        self._idle_seconds = idle_seconds
        self._loop = asyncio.get_running_loop()
        self._unread = b""
        self._call: asyncio.Task[None] | None = None
        self._is_reading = True
        self._is_streaming = False
        self._has_ended = False
        self._writable: asyncio.Event | None = None
        self._body_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        if peer := transport.get_extra_info("peername"):
            self.address = str(peer[0])
        self._connections.add(self)
        self._idle_since = self._loop.time()
        self._idle_timer = self._loop.call_later(self._idle_seconds, self._close_if_idle)

    def connection_lost(self, error: Exception | None) -> None:
        """Forget the connection. A write continues, and ``oned.net.disconnects`` cancels a read."""
        self._leave()
        self.transport.close()
        self.resume_writing()
        self.handler.connection_lost(error)

    def close(self) -> None:
        """Close the connection after what was written has been sent."""
        self.transport.close()

    def abort(self) -> None:
        self.transport.abort()

    def _leave(self) -> None:
        self._connections.discard(self)
        self._idle_timer.cancel()
        if self._body_timer is not None:
            self._body_timer.cancel()

    def _close_if_idle(self) -> None:
        left = self._idle_since + self._idle_seconds - self._loop.time()
        if self._call is not None or self._body_timer is not None:
            left = self._idle_seconds
        if left > 0:
            self._idle_timer = self._loop.call_later(left, self._close_if_idle)
        else:
            self.close()

    # --- requests ------------------------------------------------------------------

    def data_received(self, data: bytes) -> None:
        self._unread += data
        if self._call is None:
            self._next_request()
        else:
            self._is_reading = False
            self.transport.pause_reading()

    def eof_received(self) -> bool:
        """Stay open until the requests that have arrived are answered."""
        self._has_ended = self._call is not None and can_half_close(self.transport)
        return self._has_ended

    def _next_request(self) -> None:
        unread = self._unread
        end = unread.find(b"\r\n\r\n", 0, HEAD_MAX)
        found = read_head(unread[:end]) if end > 0 else None
        if found is None or found[0] > self._body_max:
            self._pass_on()
            return
        start = end + 4
        length, self.stays_open, self.forwarded_for = found
        if len(unread) < start + length:
            self._resume_reading()
            self._body_timer = self._body_timer or self._loop.call_later(
                BODY_SECONDS, self._pass_on
            )
            return
        if self._body_timer is not None:
            self._body_timer.cancel()
            self._body_timer = None
        self._unread = unread[start + length :]
        self._call = self._loop.create_task(self._serve(unread[start : start + length]))

    def _resume_reading(self) -> None:
        """Call only when no whole request is buffered, or the buffer would grow with each one."""
        if not self._is_reading:
            self._is_reading = True
            self.transport.resume_reading()

    def _pass_on(self) -> None:
        if not self.transport.is_closing():
            self._leave()
            self._resume_reading()
            self.transport.set_protocol(self.handler)
            self.handler.connection_made(self.transport)
            self.handler.data_received(self._unread)
            if self._has_ended and not self.handler.eof_received():
                self.close()

    async def _serve(self, body: bytes) -> None:
        try:
            await self._answer(self, body)
        except asyncio.CancelledError:
            self._call = None  # The task's traceback would keep the call's data in a cycle.
            self.close()
            raise
        except Exception:  # noqa: BLE001  # the root of a request
            _log.exception("a request failed unexpectedly")
            if not self._is_streaming:
                self._write(_FAILED)
            self.stays_open = False
        if not self.stays_open:
            self.close()
        while self._writable is not None:
            await self._writable.wait()
        self._call, self._idle_since = None, self._loop.time()
        if self.transport.is_closing():
            return
        if self._unread:
            self._next_request()
        elif self._has_ended:
            self.close()
        else:
            self._resume_reading()

    # --- responses -----------------------------------------------------------------

    def respond(self, answer: bytes) -> None:
        """Send a whole response. The next request waits until the client reads it."""
        self._write(whole(answer, stays_open=self.stays_open))

    async def prepare(self) -> None:
        """Begin a response whose length is not known."""
        self._is_streaming = True
        await self._send(head(b"Transfer-Encoding: chunked", stays_open=self.stays_open))

    async def write(self, piece: bytes) -> None:
        """Continue that response, and wait while the client is not reading.

        Raises:
            ConnectionResetError: the connection is closed.
        """
        if piece:
            await self._send(b"%x\r\n%b\r\n" % (len(piece), piece))

    async def write_eof(self) -> None:
        await self._send(b"0\r\n\r\n")
        self._is_streaming = False

    async def _send(self, data: bytes) -> None:
        if self.transport.is_closing():
            raise ConnectionResetError("the client has closed the connection")
        self.transport.write(data)
        while self._writable is not None:
            await self._writable.wait()

    def _write(self, data: bytes) -> None:
        if not self.transport.is_closing():
            self.transport.write(data)

    def pause_writing(self) -> None:
        self._writable = asyncio.Event()

    def resume_writing(self) -> None:
        if self._writable is not None:
            self._writable.set()
            self._writable = None
