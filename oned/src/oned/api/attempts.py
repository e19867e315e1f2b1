"""Stops a forwarded call from waiting for a former leader that will never answer.

A leader that has transferred leadership still answers the calls that it has received, so a new
leader alone is no reason to give up. A call is *abandoned* only if, in addition, it has not been
sent yet, the old leader's machine has stopped acknowledging TCP packets, or the call can be
repeated and the old leader stays silent for a moment, as a frozen one does.

An ``Attempt`` tracks one HTTP request to a leader, and decides when to abandon it.
"""

import asyncio
import contextlib
import math
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from typing import Any

import aiohttp

from oned.base.errors import PeerError
from oned.net import tcp

LOOK_SECONDS = 0.025
"""How often a waiting call checks whether the leader has changed."""

UNACKNOWLEDGED_SECONDS = 0.25
"""Added to the round trip, this is enough for TCP to repeat a lost packet."""

GRACE_LOOKS = 8
"""How many looks a replaced leader has to answer a call that can be repeated."""

_KEEPALIVE = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 2),
)
"""Socket options that make the kernel close a connection after three seconds of silence.

They detect a machine that died after it had acknowledged the call.
"""

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)

_current: ContextVar[Attempt | None] = ContextVar("attempt", default=None)


class Attempt:
    """Tracks one attempt to send a call to a leader, and decides when to abandon it.

    Args:
        is_replaced: returns True if another server is known to lead now.
        verify: called with the other end's certificate before anything is sent. It may raise.
        is_repeatable: the call is a read, or has an idempotency key.

    Attributes:
        is_unsent: the call has not got a connection yet, so nothing has left this server.
        is_abandoned: the call was given up before its timeout.
    """

    def __init__(
        self,
        is_replaced: Callable[[], bool],
        verify: Callable[[Any], object] | None = None,
        *,
        is_repeatable: bool = False,
    ) -> None:
        self._looks_left = GRACE_LOOKS if is_repeatable else math.inf
        self.verify = verify
        self.is_unsent = False
        self.is_abandoned = False
        self.transport: asyncio.Transport | None = None
        self._is_replaced = is_replaced
        self._is_probing = False

    @contextlib.asynccontextmanager
    async def watched(self) -> AsyncIterator[None]:
        """Cancel the HTTP request inside the block if the attempt is abandoned.

        The request must use a ``Connector``.

        Raises:
            TimeoutError: the attempt was abandoned.
        """
        loop = asyncio.get_running_loop()
        started = loop.time()
        timer: asyncio.TimerHandle

        def look() -> None:
            """Abandon the call if its leader is replaced and silent, or check again later.

            A call that is still unsent is abandoned as soon as the leader is replaced.
            """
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
        """Return True if the grace is over, or after an abort for overdue TCP acknowledgements.

        Otherwise return False, and start keepalive probes if the connection is open and its TCP
        state can be read. ``age`` is the time since the attempt began, in seconds.
        """
        self._looks_left -= 1
        if self._looks_left < 0:
            return True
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
    """An aiohttp connector that records a request's connection in the current ``Attempt``."""

    async def connect(self, *request: Any, **options: Any) -> aiohttp.connector.Connection:
        """Return a connection, and record its transport in the ``Attempt`` that watches this task.

        The attempt, if there is one, is marked as unsent until the connection is ready.

        Raises:
            TimeoutError: the attempt was abandoned while it waited for the connection.
            PeerError: the attempt's ``verify`` refuses the other end.
        """
        attempt = _current.get()
        if attempt is None:
            return await super().connect(*request, **options)
        attempt.is_unsent = True
        connection = await super().connect(*request, **options)
        if attempt.is_abandoned:  # in this very turn of the loop, so it is not cancelled yet
            connection.close()
            raise TimeoutError
        if attempt.verify is not None and connection.transport is not None:
            try:
                attempt.verify(connection.transport.get_extra_info("peercert"))
            except PeerError:
                connection.close()
                raise
        attempt.is_unsent = False
        attempt.transport = connection.transport
        return connection
