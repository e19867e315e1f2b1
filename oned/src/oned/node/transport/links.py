"""One connection to one peer: authenticated by its certificate, bounded in both directions."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque

import aiohttp
from aiohttp import web

from oned.errors import PeerError
from oned.node.transport import codec
from oned.node.transport.codec import Frame, Hello, Remembered

QUEUE_FRAMES = 1024
"""Frames that may wait for a slow connection; beyond that they are lost, which Raft expects."""

QUEUE_BYTES = 128 << 20

REFUSED = aiohttp.WSCloseCode.POLICY_VIOLATION
REASON_BYTES = 123
"""The longest reason for which a WebSocket has room."""

WebSocket = aiohttp.ClientWebSocketResponse | web.WebSocketResponse


class Link:
    """A live connection.

    Attributes:
        name: the peer's name, from its certificate.
        hello: what the peer last said of itself; None until its first frame.
        remembered: the most that the peer is known to have promised before it sent what arrives
            next: before this connection was opened, or on it. Other connections may be ahead.
        refused: why its word does not count, see ``oned.node.lineage``; empty when it does.
    """

    def __init__(self, name: str, socket: WebSocket, remembered: Remembered | None = None) -> None:
        self.name = name
        self.hello: Hello | None = None
        self.remembered = remembered
        self.refused = ""
        self._close_reason = ""
        self._socket = socket
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._wake = asyncio.Event()
        self._writer = asyncio.create_task(self._write(), name=f"peer-writer {name}")

    @property
    def queued_bytes(self) -> int:
        return self._queued_bytes

    def supports(self, name: str) -> bool:
        """Whether the peer said that it can do this: see ``codec.SUPPORTS``."""
        return self.hello is not None and name in self.hello.supports

    def was_closed_for(self, refusal: str) -> bool:
        """Whether the peer closed the connection with this reason."""
        return self._close_reason.encode() == refusal.encode()[:REASON_BYTES]

    def send(self, frame: Frame) -> bool:
        """Queue a frame; False when it was dropped because the peer is too slow."""
        data = codec.encode(frame)
        if len(self._queue) >= QUEUE_FRAMES or self._queued_bytes + len(data) > QUEUE_BYTES:
            if not isinstance(frame, Hello):
                return False
            # Without the greeting, later frames would count for the former disk or run.
            self._queue.clear()
            self._queued_bytes = 0
        self._queue.append(data)
        self._queued_bytes += len(data)
        self._wake.set()
        return True

    async def receive(self) -> Frame | None:
        """The next frame; None when the connection has ended.

        Raises:
            PeerError: the peer sent something that is no frame.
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
        """Close the connection; a peer that is refused learns why, after a last frame if any."""
        self._writer.cancel()
        # Not awaited itself: its being cancelled must not hide that whoever closes is, too.
        await asyncio.wait([self._writer])
        with contextlib.suppress(ConnectionError, TimeoutError, aiohttp.ClientError):
            if farewell is not None:
                await self._socket.send_bytes(codec.encode(farewell))
            if refusal:
                await self._socket.close(code=REFUSED, message=refusal.encode()[:REASON_BYTES])
            else:
                await self._socket.close()

    async def _write(self) -> None:
        # Only ``close`` cancels it. A cancelled task would keep its traceback, and that this link
        # and the buffers below it, until Python's collector looks: days in a quiet process.
        with contextlib.suppress(ConnectionError, aiohttp.ClientError, asyncio.CancelledError):
            while True:
                await self._wake.wait()
                self._wake.clear()
                while self._queue:
                    data = self._queue.popleft()
                    self._queued_bytes -= len(data)
                    await self._socket.send_bytes(data)
