"""Reads the bodies of requests: a small one from anybody, a long one from who may call.

Long ones share a budget, since each is held several times over while its call runs: as bytes, as
text, parsed, and as an entry of the log.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from aiohttp import web

from oned.transactions.budget import Budget
from oned.transactions.turns import Work

SMALL = 64 * 1024
"""Bytes that are read before it is known who sends them; hardly any call has more."""

TOTAL = 32 * 2**20
"""Bytes of longer bodies under way at a time."""

EACH = 8 * 2**20
"""The same for one user."""


class Refused(Exception):
    """The body is not read to its end; ``response`` says why."""

    def __init__(self, response: web.Response) -> None:
        super().__init__()
        self.response = response


class Bodies:
    """Reads bodies, one for each server.

    Args:
        most: bytes of one.
        seconds: in which one must arrive.
        refusal: from the start of a long call, why the rest is not read; None when it is.
    """

    def __init__(
        self,
        most: int,
        seconds: float,
        refusal: Callable[[bytes, Work], Awaitable[web.Response | None]],
    ) -> None:
        self.most = most
        self._seconds = seconds
        self._refusal = refusal
        self._budget = Budget(TOTAL, EACH)

    @asynccontextmanager
    async def long(
        self, request: web.BaseRequest, start: bytes, work: Work
    ) -> AsyncIterator[bytes]:
        """All of a body that begins with ``start``, and memory for its call until this ends.

        Raises:
            Refused: it is too long, comes from nobody who may call, or there is no memory.
            TimeoutError: it did not arrive in time.
        """
        refusal = await self._refusal(start[:SMALL], work)
        if refusal is not None:
            raise Refused(refusal)
        size = request.content_length or self.most
        payer = work.account
        async with asyncio.timeout(self._seconds):
            await self._budget.take(payer, size)
        try:
            async with asyncio.timeout(self._seconds):
                body = await self._rest(request, start)
            yield body
        finally:
            self._budget.give(payer, size)

    async def start(self, request: web.BaseRequest) -> tuple[bytes, bool]:
        """What came at once, or else up to ``SMALL`` bytes and a little; and whether that is all.

        Raises:
            TimeoutError: it did not arrive in time.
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
        parts = [start]
        size = len(start)
        while part := await request.content.readany():
            parts.append(part)
            size += len(part)
            if size > self.most:
                raise web.HTTPRequestEntityTooLarge(self.most, size)
        return b"".join(parts)
