"""Extends aiohttp for all HTTP ports: limits on memory, half-closed clients, and 100-continue."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from aiohttp import HttpVersion11, StreamReader, web
from aiohttp.http import RawRequestMessage

HEAD_MAX = 32 * 1024
"""Bytes of a request's line and headers. aiohttp alone would keep a megabyte of them, twice."""

QUEUED_MAX = 2
"""A connection is not read while so many requests wait behind the current one."""

_HSTS = "Strict-Transport-Security"
_TOO_LARGE = (
    b"HTTP/1.1 431 Request Header Fields Too Large\r\nContent-Length: 0\r\nX-One-Not-Run: 1\r\n"
    b"X-One-Failure: refused\r\nConnection: close\r\n\r\n"
)

type Route = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


def continuing(route: Route) -> Route:
    """Return a wrapper of ``route`` that first answers ``Expect: 100-continue``.

    An aiohttp ``Application`` does that itself.
    """

    async def answer(request: web.BaseRequest) -> web.StreamResponse:
        """Send "100 Continue" if the client expects it, and then return the route's response."""
        expects = request.headers.get("Expect", "").lower() == "100-continue"
        if expects and request.version >= HttpVersion11 and request.transport is not None:
            request.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        return await route(request)

    return answer


def can_half_close(transport: asyncio.BaseTransport) -> bool:
    """Return True if the transport can still send after its peer's EOF, which TLS cannot."""
    return transport.get_extra_info("sslcontext") is None


class Handler(web.RequestHandler):
    """A connection that holds little memory, and answers a client that has stopped sending.

    aiohttp has no settings for either, so this uses its internals.

    Attributes:
        hsts: the value of Strict-Transport-Security in this connection's responses; "" for none.
    """

    __slots__ = ("_body", "_head_bytes", "_responses", "has_ended", "hsts")

    def __init__(self, server: web.Server, hsts_seconds: int = 0) -> None:
        super().__init__(server, loop=asyncio.get_running_loop(), **server._kwargs)  # noqa: SLF001
        self._max_msg_queue_size = QUEUED_MAX
        self._msg_queue_resume_size = QUEUED_MAX - 1
        self._body: StreamReader | None = None
        self._head_bytes = self._responses = 0
        self.has_ended = False
        self.hsts = f"max-age={hsts_seconds}" if hsts_seconds else ""

    def with_hsts(self, response: bytes) -> bytes:
        """Return an encoded HTTP response with this connection's HSTS header, if it has one."""
        if not self.hsts:
            return response
        return response.replace(b"\r\n", f"\r\n{_HSTS}: {self.hsts}\r\n".encode(), 1)

    def _is_between_requests(self) -> bool:
        """Return True if no request body is incomplete, and the protocol was not upgraded."""
        return not self._upgraded and (self._body is None or self._body.is_eof())

    def data_received(self, data: bytes) -> None:
        """Parse the data, and close the connection if a request's head exceeds ``HEAD_MAX``.

        The client gets status 431 first, unless an earlier request is still unanswered.
        """
        is_head = self._is_between_requests()
        before = self._request_count
        super().data_received(data)
        if new := self._request_count - before:
            self._body = self._messages[-1][1]
            self._head_bytes = 0
            longest = max(_size(self._messages[-1 - offset][0]) for offset in range(new))
        else:
            longest = self._head_bytes = self._head_bytes + (len(data) if is_head else 0)
        if longest > HEAD_MAX and self.transport is not None:
            if self._responses == before:  # Otherwise it would pass for an earlier one's answer.
                self.transport.write(self.with_hsts(_TOO_LARGE))
            self._messages.clear()
            self.force_close()

    def eof_received(self) -> bool:  # type: ignore[override]
        """Return True, which keeps the connection open, if complete requests await a response.

        A TLS connection is never kept open.
        """
        self.has_ended = (
            self._responses < self._request_count
            and self._is_between_requests()
            and self.transport is not None
            and can_half_close(self.transport)
        )
        return self.has_ended

    async def finish_response(self, *arguments: Any) -> tuple[web.StreamResponse, bool]:
        """Finish a response, and close the connection if it was the last after the client's EOF."""
        try:
            return await super().finish_response(*arguments)
        finally:
            self._responses += 1
            if self.has_ended and self._responses == self._request_count:
                self.close()


class HstsRequest(web.BaseRequest):
    """A request whose response gets the HSTS header of its connection, if that has one."""

    async def _prepare_hook(self, response: web.StreamResponse) -> None:
        """Add the header. aiohttp calls this for every response, also for streams and errors."""
        if isinstance(self.protocol, Handler) and self.protocol.hsts:
            response.headers[_HSTS] = self.protocol.hsts


def _size(message: object) -> int:
    """Return the total length of a request's path and headers; 0 for any other message."""
    if not isinstance(message, RawRequestMessage):
        return 0
    return len(message.path) + sum(len(name) + len(value) for name, value in message.raw_headers)
