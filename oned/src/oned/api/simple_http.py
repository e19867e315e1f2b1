"""Serves the typical HTTP request of an XML-RPC call without aiohttp, as a fast path.

Without it, a write of ``benchmarks.together`` costs the leader 30 % more CPU time, a read 80 %.

It accepts a strict subset of what aiohttp does. A *simple* request is a short POST to ``PATH`` with
the few headers that clients and forwarding servers send. This module never rejects a request: at
the first one that is not simple, it permanently hands the connection and all unread bytes to
aiohttp.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable
from functools import lru_cache
from typing import NamedTuple, cast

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
    rb"|(?:accept|accept-encoding|content-type|user-agent|x-forwarded-for): [!-~][ -~]*"
    rb"|x-one-hops: [12]|x-one-term: [0-9]{1,18}|x-one-client: [0-9a-f.:]+ [0-9a-f]+)"
)
_KEY = re.compile(rb"\r\nIdempotency-Key: ([!-~]+)(?=\r\n|\Z)")
"""It is cut from the head before that is parsed, since it differs each time."""

_FAILED = b"HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

_log = structlog.get_logger()


class Head(NamedTuple):
    """What a simple request's headers say. The last four are "" or 0 if their header is absent.

    Attributes:
        length: of the body.
        client: the signed address of ``oned.api.clients``.
        hops, term: see ``oned.api.forwarding``.
    """

    length: int = 0
    stays_open: bool = True
    forwarded_for: str = ""
    client: str = ""
    hops: int = 0
    term: int = 0


@lru_cache(maxsize=256)
def read_head(text: bytes) -> Head | None:
    """Parse a request line and its headers, or return None if the request is not simple."""
    first, *lines = text.split(b"\r\n")
    if first != _REQUEST_LINE or not all(_HEADER.fullmatch(line.lower()) for line in lines):
        return None
    headers = dict(line.lower().split(b": ", 1) for line in lines)
    if len(headers) < len(lines) or not headers.keys() >= {b"host", b"content-length"}:
        return None
    return Head(
        length=int(headers[b"content-length"]),
        stays_open=headers.get(b"connection") != b"close",
        forwarded_for=headers.get(b"x-forwarded-for", b"").decode(),
        client=headers.get(b"x-one-client", b"").decode(),
        hops=int(headers.get(b"x-one-hops", 0)),
        term=int(headers.get(b"x-one-term", 0)),
    )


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
        head: that of the current request.
        key: its ``Idempotency-Key``, if it has one.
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
        """Set up a connection that calls ``answer`` with the body of each simple request.

        ``handler`` is aiohttp's protocol, which takes over at the first other request. The
        connection is a member of ``connections`` until then, or until it closes.
        """
        self.handler = handler
        self.address = ""
        self.head = Head()
        self.key: str | None = None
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
        self.has_ended = False
        self._writable: asyncio.Event | None = None
        self._body_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the new connection, record the peer's address, and start the idle timer."""
        self.transport = cast("asyncio.Transport", transport)
        if peer := transport.get_extra_info("peername"):
            self.address = str(peer[0])
        self._connections.add(self)
        self._idle_since = self._loop.time()
        self._idle_timer = self._loop.call_later(self._idle_seconds, self._close_if_idle)

    def connection_lost(self, error: Exception | None) -> None:
        """Unregister the connection, wake a task that waits to send, and notify aiohttp's handler.

        A running call is not cancelled here. ``oned.net.disconnects`` cancels it if it is
        read-only.
        """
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
        """Remove this connection from the set of open simple connections, and cancel its timers."""
        self._connections.discard(self)
        self._idle_timer.cancel()
        if self._body_timer is not None:
            self._body_timer.cancel()

    def _close_if_idle(self) -> None:
        """Close the connection if its idle timeout has expired, or schedule the next check."""
        left = self._idle_since + self._idle_seconds - self._loop.time()
        if self._call is not None or self._body_timer is not None:
            left = self._idle_seconds
        if left > 0:
            self._idle_timer = self._loop.call_later(left, self._close_if_idle)
        else:
            self.close()

    # --- requests ------------------------------------------------------------------

    def data_received(self, data: bytes) -> None:
        """Buffer the data and start the next request, or pause reading if a call is running."""
        self._unread += data
        if self._call is None:
            self._next_request()
        else:
            self._is_reading = False
            self.transport.pause_reading()

    def eof_received(self) -> bool:
        """Return whether to keep the connection open after the client has stopped sending.

        True if a call is running and the transport supports half-closing. The connection then
        closes after the last answer.
        """
        self.has_ended = self._call is not None and can_half_close(self.transport)
        return self.has_ended

    def _next_request(self) -> None:
        """Take the next request from the buffer, and start a task that serves it.

        Hands the connection to aiohttp if the request is not simple, or its body is still
        incomplete after ``BODY_SECONDS``.
        """
        unread = self._unread
        end = unread.find(b"\r\n\r\n", 0, HEAD_MAX)
        text = unread[:end]
        self.key = None
        if b"Idempotency-Key" in text and (key := _KEY.search(text)):
            self.key = key[1].decode()
            text = text[: key.start()] + text[key.end() :]
        parsed_head = read_head(text) if end > 0 else None
        if parsed_head is None or parsed_head.length > self._body_max:
            self._pass_on()
            return
        start = end + 4
        self.head = parsed_head
        length, self.stays_open = parsed_head[:2]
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
        """Resume reading from the socket if it was paused.

        Call this only when no complete request is buffered, or the buffer would grow with each one.
        """
        if not self._is_reading:
            self._is_reading = True
            self.transport.resume_reading()

    def _pass_on(self) -> None:
        """Hand the connection and its unread bytes to aiohttp, unless it is closing."""
        if not self.transport.is_closing():
            self._leave()
            self._resume_reading()
            self.transport.set_protocol(self.handler)
            self.handler.connection_made(self.transport)
            self.handler.data_received(self._unread)
            if self.has_ended and not self.handler.eof_received():
                self.close()

    async def _serve(self, body: bytes) -> None:
        """Answer one request, then continue with the next one or close the connection.

        An unexpected exception is logged, and answered with HTTP 500 unless streaming has begun.
        """
        try:
            await self._answer(self, body)
        except asyncio.CancelledError:
            self._call = None  # The task's traceback would keep the call's data in a cycle.
            self.close()
            raise
        except Exception:  # noqa: BLE001  # the root of a request
            _log.exception("a request failed unexpectedly")
            if not self._is_streaming:
                self._write(self.handler.with_hsts(_FAILED))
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
        elif self.has_ended:
            self.close()
        else:
            self._resume_reading()

    # --- responses -----------------------------------------------------------------

    def respond(self, answer: bytes) -> None:
        """Send the XML ``answer`` as a complete HTTP response, without waiting for the client."""
        self._write(self.handler.with_hsts(whole(answer, stays_open=self.stays_open)))

    def refuse(self, response: bytes) -> None:
        """Send an encoded HTTP response, which is the connection's last."""
        self._write(response)
        self.stays_open = False

    async def prepare(self) -> None:
        """Send the headers of a chunked response."""
        self._is_streaming = True
        start = head(b"Transfer-Encoding: chunked", stays_open=self.stays_open)
        await self._send(self.handler.with_hsts(start))

    async def write(self, piece: bytes) -> None:
        """Send one chunk of a chunked response, and wait while the client is not reading.

        Raises:
            ConnectionResetError: the connection is closed.
        """
        if piece:
            await self._send(b"%x\r\n%b\r\n" % (len(piece), piece))

    async def write_eof(self) -> None:
        """Send the final, empty chunk of a chunked response."""
        await self._send(b"0\r\n\r\n")
        self._is_streaming = False

    async def _send(self, data: bytes) -> None:
        """Write data, and wait while the send buffer is full.

        Raises:
            ConnectionResetError: the connection is closed.
        """
        if self.transport.is_closing():
            raise ConnectionResetError("the client has closed the connection")
        self.transport.write(data)
        while self._writable is not None:
            await self._writable.wait()

    def _write(self, data: bytes) -> None:
        """Write data without waiting, or drop it if the connection is closing."""
        if not self.transport.is_closing():
            self.transport.write(data)

    def pause_writing(self) -> None:
        """Make senders wait. asyncio calls this when the send buffer is full."""
        self._writable = asyncio.Event()

    def resume_writing(self) -> None:
        """Wake the senders that wait for room in the send buffer."""
        if self._writable is not None:
            self._writable.set()
            self._writable = None
