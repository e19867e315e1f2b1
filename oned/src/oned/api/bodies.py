"""Reads HTTP request bodies within limits on size and time.

A body of more than ``SMALL`` bytes is long, and is accepted only from an authenticated caller. Long
bodies share a memory budget, since each is held several times over while its call runs: as bytes,
as text, parsed, and as an entry of the log.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from aiohttp import web

from oned.transactions.budget import Budget
from oned.transactions.fair_scheduling import Work

SMALL = 64 * 1024
"""Bytes read before authentication. Almost every call is smaller."""

TOTAL = 32 * 2**20
"""Memory budget of all long bodies in progress, in bytes."""

EACH = 8 * 2**20
"""One user's share of ``TOTAL``."""


class Refused(Exception):
    """Raised to reject a long body before it is read completely. Answer with ``response``."""

    def __init__(self, response: web.Response) -> None:
        super().__init__()
        self.response = response


class Bodies:
    """Reads request bodies within the limits on size and time.

    Args:
        most: maximum size of a body, in bytes.
        seconds: timeout for receiving a body.
        refusal: checks the start of a long call, and returns an error response or None.
    """

    def __init__(
        self,
        most: int,
        seconds: float,
        refusal: Callable[[bytes, Work], Awaitable[web.Response | None]],
    ) -> None:
        """Limit bodies to ``most`` bytes, and each wait for a body to ``seconds``.

        ``refusal`` authenticates a long call from its first bytes, and returns an error response,
        or None to accept the call.
        """
        self.most = most
        self._seconds = seconds
        self._refusal = refusal
        self._budget = Budget(TOTAL, EACH)

    @asynccontextmanager
    async def long(
        self, request: web.BaseRequest, start: bytes, work: Work
    ) -> AsyncIterator[bytes]:
        """Authenticate a long request, read the rest of its body, and yield the complete body.

        ``start`` is the part that was already read, which must contain the credentials. Until the
        block ends, the request's Content-Length, or ``self.most`` if it has none, is charged to the
        memory budget of ``work.payer``, the calling user.

        Raises:
            Refused: the caller could not be authenticated.
            TimeoutError: the budget had no room in time, or the body did not arrive in time.
            web.HTTPRequestEntityTooLarge: the body exceeds ``self.most`` bytes.
        """
        refusal = await self._refusal(start[:SMALL], work)
        if refusal is not None:
            raise Refused(refusal)
        size = request.content_length or self.most
        payer = work.payer
        async with asyncio.timeout(self._seconds):
            await self._budget.take(payer, size)
        try:
            async with asyncio.timeout(self._seconds):
                body = await self._rest(request, start)
            yield body
        finally:
            self._budget.give(payer, size)

    async def start(self, request: web.BaseRequest) -> tuple[bytes, bool]:
        """Read a body until it ends or exceeds ``SMALL``; also return whether it is complete.

        Raises:
            TimeoutError: the body did not arrive in time.
        """
        content = request.content
        if content.is_eof():
            return content.read_nowait(), True
        parts: list[bytes] = []
        size = 0
        async with asyncio.timeout(self._seconds):
            while size <= SMALL:
                part = await content.readany()
                if not part:
                    return b"".join(parts), True
                parts.append(part)
                size += len(part)
        return b"".join(parts), False

    async def _rest(self, request: web.BaseRequest, start: bytes) -> bytes:
        """Return ``start`` plus the rest of the body. Raise HTTP 413 if it exceeds ``most``."""
        parts = [start]
        size = len(start)
        while part := await request.content.readany():
            parts.append(part)
            size += len(part)
            if size > self.most:
                raise web.HTTPRequestEntityTooLarge(self.most, size)
        return b"".join(parts)


async def read_short(request: web.BaseRequest, most: int, seconds: float = 15.0) -> str:
    """Read a body of at most ``most`` bytes as text, or raise the HTTP error to answer with."""
    body = bytearray()
    try:
        async with asyncio.timeout(seconds):
            async for piece in request.content.iter_any():
                body += piece
                if len(body) > most:
                    raise web.HTTPRequestEntityTooLarge(most, len(body))
        return body.decode()
    except TimeoutError:
        raise web.HTTPRequestTimeout from None
    except UnicodeError, ConnectionError, web.RequestPayloadError:
        raise web.HTTPBadRequest(text="The body is incomplete, or not UTF-8") from None
