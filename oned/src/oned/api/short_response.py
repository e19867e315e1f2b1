"""The HTTP response of an ordinary call, written in one piece.

With ``web.Response``, a read that aiohttp serves costs 15 % more CPU time.
"""

from __future__ import annotations

from aiohttp import web
from aiohttp.helpers import rfc822_formatted_time

from oned.model.calls.replies import headers_of

_HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/xml\r\n%b\r\nDate: %b\r\n%b\r\n"


def head(headers: bytes, *, stays_open: bool) -> bytes:
    """Return all that precedes the body of an XML answer. ``headers`` say where the body ends."""
    closing = b"" if stays_open else b"Connection: close\r\n"
    return _HEAD % (headers, rfc822_formatted_time().encode(), closing)


def whole(answer: bytes, *, stays_open: bool) -> bytes:
    """Return the response with an XML answer and its own headers."""
    headers = b"Content-Length: %d" % len(answer)
    if type(answer) is not bytes:
        for name, value in headers_of(answer):
            headers += f"\r\n{name}: {value}".encode()
    return head(headers, stays_open=stays_open) + answer


class ShortResponse(web.StreamResponse):
    """An XML answer to an HTTP/1.1 request, without the cost of building headers one by one."""

    def __init__(self, answer: bytes) -> None:
        super().__init__()
        self._answer = answer

    async def prepare(self, request: web.BaseRequest) -> None:
        """Send it, and wait while the client is not reading."""
        if self._keep_alive is None:
            self._keep_alive = request.keep_alive
        answer, self._answer = self._answer, b""
        await request.writer.write(whole(answer, stays_open=self._keep_alive))
        await request.writer.drain()

    async def write_eof(self, data: bytes = b"") -> None:
        """Do nothing: ``prepare`` has sent everything."""
