"""Ends a forwarded call's wait for a former leader that will never answer.

A leader that has handed over still answers the calls that it has, so a new leader alone is no
reason to give up. The call must also be unsent, or the old leader's machine silent.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from typing import Any

import aiohttp

from oned.net import tcp

LOOK_SECONDS = 0.025
"""How often a waiting call checks who leads."""

UNACKNOWLEDGED_SECONDS = 0.25
"""Added to the round trip, this is enough for TCP to repeat a lost packet."""

_KEEPALIVE = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 2),
)
"""Has the kernel close a connection after three seconds, if the machine died with the call."""

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)

_current: ContextVar[Attempt | None] = ContextVar("attempt", default=None)


class Attempt:
    """One call on its way to a leader.

    Args:
        is_replaced: whether another server is known to lead now.

    Attributes:
        is_unsent: it has not got its connection, so nothing has left this server.
        is_abandoned: it was given up before its timeout.
    """

    def __init__(self, is_replaced: Callable[[], bool]) -> None:
        self.is_unsent = False
        self.is_abandoned = False
        self.transport: asyncio.Transport | None = None
        self._is_replaced = is_replaced
        self._is_probing = False

    @contextlib.asynccontextmanager
    async def watched(self) -> AsyncIterator[None]:
        """Watch the request inside the block, which must use a ``Connector``.

        Raises:
            TimeoutError: it was abandoned.
        """
        loop = asyncio.get_running_loop()
        started = loop.time()
        timer: asyncio.TimerHandle

        def look() -> None:
            nonlocal timer
            if self._is_replaced() and (self.is_unsent or self._is_dead(loop.time() - started)):
                self.is_abandoned = True
                limit.reschedule(started)
            else:
                timer = loop.call_later(LOOK_SECONDS, look)

        async with asyncio.timeout(None) as limit:
            token = _current.set(self)
            timer = loop.call_later(LOOK_SECONDS, look)
            try:
                yield
            finally:
                timer.cancel()
                _current.reset(token)

    def _is_dead(self, age: float) -> bool:
        """Whether the machine acknowledges nothing. If it owes nothing, have the kernel ask it."""
        if self.transport is None or self.transport.is_closing():
            return False
        connection = self.transport.get_extra_info("socket")
        if (state := tcp.observe(connection)) is None:
            return False
        if (
            state.is_owed
            and min(age, state.silence) > UNACKNOWLEDGED_SECONDS + state.answer_seconds
        ):
            # Otherwise the kernel would deliver the call when the machine is back, however late.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            self.transport.abort()
            return True
        if not self._is_probing:
            self._is_probing = True
            for option in _KEEPALIVE:
                connection.setsockopt(*option)
        return False


class Connector(aiohttp.TCPConnector):
    """Tells the current ``Attempt`` about its connection."""

    async def connect(self, *request: Any, **options: Any) -> aiohttp.connector.Connection:
        attempt = _current.get()
        if attempt is None:
            return await super().connect(*request, **options)
        attempt.is_unsent = True
        connection = await super().connect(*request, **options)
        if attempt.is_abandoned:  # in this very turn of the loop, so it is not cancelled yet
            connection.close()
            raise TimeoutError
        attempt.is_unsent = False
        attempt.transport = connection.transport
        return connection
