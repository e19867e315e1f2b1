"""One connection to one peer: authenticated by its certificate, bounded in both directions."""

import asyncio
import contextlib
from collections import deque

import aiohttp
from aiohttp import web

from oned.base.background import Supervisor
from oned.base.errors import PeerError
from oned.net import tcp
from oned.node.transport import codec
from oned.node.transport.codec import Frame, Hello, Remembered

QUEUE_FRAMES = 1024
"""The most frames queued for a slow peer. Further ones are dropped, which Raft tolerates."""

QUEUE_BYTES = 128 << 20

REFUSED = aiohttp.WSCloseCode.POLICY_VIOLATION
REASON_BYTES = 123
"""The longest reason that fits into a WebSocket close frame."""

WebSocket = aiohttp.ClientWebSocketResponse | web.WebSocketResponse


class Link:
    """A live connection.

    Attributes:
        name: the peer's name, from its certificate.
        hello: the peer's latest handshake; None until its first frame.
        remembered: the highest position that the peer promised before sending the next frame, that
            is, on this connection or before it was opened. Other connections may be ahead.
        refused: why the peer's messages are ignored (see ``oned.node.lineage``), or "".
        is_located: both ends have agreed on their addresses (see ``oned.node.address_conflicts``).
    """

    def __init__(self, name: str, socket: WebSocket, remembered: Remembered | None = None) -> None:
        self.name = name
        self.hello: Hello | None = None
        self.remembered = remembered
        self.refused = ""
        self.is_located = False
        self._close_reason = ""
        self._socket = socket
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._reliable_queue: deque[bytes] = deque()
        self._must_knock = False
        self._wake = asyncio.Event()
        self._refusal = ""
        self._tasks = Supervisor()
        self._tasks.keep("peer writer", self._write, peer=name)

    @property
    def queued_bytes(self) -> int:
        return self._queued_bytes

    @property
    def is_incoming(self) -> bool:
        """Whether the peer has opened the connection."""
        return isinstance(self._socket, web.WebSocketResponse)

    @property
    def dialled_address(self) -> str:
        """The peer's IP address if this server has opened the connection, else ""."""
        is_dialled = isinstance(self._socket, aiohttp.ClientWebSocketResponse)
        place = self._socket.get_extra_info("peername") if is_dialled else None
        return str(place[0]) if place else ""

    @property
    def run(self) -> str:
        """The random ID that changes when the peer reopens its database; "" if not reported."""
        return self.hello.holds.run if self.hello and self.hello.holds else ""

    def was_closed_for(self, refusal: str) -> bool:
        """Whether the peer closed the connection with this reason."""
        return self._close_reason.encode() == refusal.encode()[:REASON_BYTES]

    def send(self, frame: Frame) -> bool:
        """Queue a frame. Return False if it was dropped because the peer is too slow.

        A handshake is never dropped: it replaces the frames in a full queue.
        """
        data = codec.encode(frame)
        if len(self._queue) >= QUEUE_FRAMES or self._queued_bytes + len(data) > QUEUE_BYTES:
            if not isinstance(frame, Hello):
                return False
            # Never drop a handshake, or later frames would count for the previous disk or run.
            self._queue.clear()
            self._queued_bytes = 0
        self._queue.append(data)
        self._queued_bytes += len(data)
        self._wake.set()
        return True

    def send_reliably(self, frame: Frame) -> None:
        """Queue a frame that is lost only if the connection closes.

        The caller must limit how much it queues. These frames alternate with those of ``send``.
        """
        self._reliable_queue.append(codec.encode(frame))
        self._wake.set()

    def knock(self) -> None:
        """Send a few bytes for the peer's kernel to acknowledge.

        They are an unsolicited WebSocket pong, which a server of any release ignores.
        """
        self._must_knock = True
        self._wake.set()

    def observe(self) -> tcp.TcpState | None:
        """Return the kernel's TCP statistics for the connection, or None if it is closed."""
        return tcp.observe(self._socket.get_extra_info("socket"))

    async def receive(self) -> Frame | None:
        """Return the next frame, or None if the connection has closed.

        Raises:
            PeerError: the peer sent an invalid frame, or refused this server.
        """
        message = await self._socket.receive()
        if message.type is aiohttp.WSMsgType.BINARY:
            return codec.decode(message.data)
        if message.type is aiohttp.WSMsgType.TEXT:
            raise PeerError("text where a frame was expected")
        if message.type is aiohttp.WSMsgType.CLOSE and message.data == REFUSED:
            self._close_reason = message.extra or ""
            raise PeerError(f"refused by the peer: {message.extra}")
        return None

    async def close(self, refusal: str = "", farewell: Frame | None = None) -> None:
        """Close the connection, after sending ``farewell``, with ``refusal`` as the reason."""
        # Closing wakes the receiver, which closes too, and may be the one that sends the reason.
        refusal = self._refusal = self._refusal or refusal
        await self._tasks.stop()
        with contextlib.suppress(ConnectionError, TimeoutError, aiohttp.ClientError):
            if farewell is not None:
                await self._socket.send_bytes(codec.encode(farewell))
            if refusal:
                await self._socket.close(code=REFUSED, message=refusal.encode()[:REASON_BYTES])
            else:
                await self._socket.close()

    async def _write(self) -> None:
        """Send queued frames and requested pongs until the connection fails or is closed."""
        # Only ``close`` cancels this. Suppress that, because a cancelled task keeps its traceback,
        # and with it this link and its buffers, until the next garbage collection: days in a quiet
        # process.
        with contextlib.suppress(ConnectionError, aiohttp.ClientError, asyncio.CancelledError):
            while True:
                await self._wake.wait()
                self._wake.clear()
                if self._must_knock:
                    self._must_knock = False
                    await self._socket.pong()
                while self._queue or self._reliable_queue:
                    if self._queue:
                        data = self._queue.popleft()
                        self._queued_bytes -= len(data)
                        await self._socket.send_bytes(data)
                    if self._reliable_queue:
                        await self._socket.send_bytes(self._reliable_queue.popleft())
