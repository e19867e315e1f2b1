"""The HTTP response of an ordinary call, written in one piece.

With ``web.Response``, the reads of ``benchmarks.together`` cost the leader 15 % more CPU time.
"""

from __future__ import annotations

from aiohttp import web
from aiohttp.helpers import rfc822_formatted_time

_FORM = b"HTTP/1.1 200 OK\r\nContent-Type: text/xml\r\nContent-Length: %d\r\nDate: %b\r\n%b\r\n%b"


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
        closing = b"" if self._keep_alive else b"Connection: close\r\n"
        writer, date = request.writer, rfc822_formatted_time().encode()
        await writer.write(_FORM % (len(answer), date, closing, answer))
        await writer.drain()

    async def write_eof(self, data: bytes = b"") -> None:
        """Do nothing: ``prepare`` has sent everything."""
