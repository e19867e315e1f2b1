"""The publishing side of ZeroMQ's protocol ZMTP (rfc.zeromq.org/spec/37, and 15 for version 2).

A subscriber never sends anything by itself, so it cannot tell that its server, a floating IP or a
route has gone: it would wait forever. A PING with a TTL makes it reconnect after that much silence.
But the next message cancels that timer, so every burst of messages must end with a PING. libzmq can
only send them at an interval, which is why this module exists.

All subscribers share a memory budget for subscriptions and queued messages. Exceeding it evicts
(disconnects) a subscriber of the address that uses the most.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress

from oned.api.channels.event_budget import Budget, without

PING_SECONDS = 1.0
SILENCE_SECONDS = 5.0
"""A subscriber reconnects when it has received nothing for this long."""
HANDSHAKE_SECONDS = 30.0
FRAME_BYTES_MAX = 1024
"""The maximum size of a frame from a subscriber."""
SUBSCRIPTIONS_MAX = 100_000
"""The limit for one subscriber. OneFlow has six subscriptions for each VM that it waits for."""
BUFFER_BYTES = 16 * 1024
"""The most bytes of a message that are copied to a connection's own buffer at a time."""

_SUBSCRIPTION_BYTES, _QUEUED_BYTES = 450, 48
"""The memory overhead of one subscription, and of one queued message."""

_MORE = 1
_LONG = 2
_COMMAND = 4
_SHORT_MAX = 255
_VERSION_2 = 1
_SIGNATURE = b"\xff" + bytes(7) + b"\x01\x7f"
_SECURITY = b"NULL".ljust(20, b"\0")
_SUBSCRIBE = b"\x01"
_CANCEL = b"\x00"


class ProtocolError(Exception):
    """The peer is no subscriber, or exceeds a limit."""


def encode(frames: Sequence[bytes]) -> bytes:
    """Encode the frames as one multipart ZMTP message."""
    *first, last = frames
    return b"".join([*(_frame(frame, _MORE) for frame in first), _frame(last, 0)])


def _frame(body: bytes, flags: int) -> bytes:
    """Encode one ZMTP frame: flags, length and body."""
    if len(body) > _SHORT_MAX:
        return bytes([flags | _LONG]) + len(body).to_bytes(8) + body
    return bytes([flags, len(body)]) + body


def _command(name: bytes, data: bytes) -> bytes:
    """Encode a ZMTP command frame, such as PING."""
    return _frame(bytes([len(name)]) + name + data, _COMMAND)


class Subscriber:
    """One subscriber's connection, with its subscriptions and its queue of messages.

    Args:
        reader: its incoming stream.
        writer: its outgoing stream.
        high_water_mark: messages that may wait for it. Further ones are dropped.
        subscribed: called with a prefix of topics, and whether it was added or removed.
        budget: is charged for subscriptions and waiting messages. The subscriber must join it.
    """

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        high_water_mark: int,
        subscribed: Callable[[Subscriber, str, bool], None],
        budget: Budget,
    ) -> None:
        """Wrap a new connection, for which at most ``high_water_mark`` messages are queued.

        ``subscribed`` is called with this subscriber, a topic prefix, and whether the prefix was
        added or removed. The caller must add the subscriber to ``budget``.
        """
        self._reader = reader
        self._writer = writer
        self._high_water_mark = high_water_mark
        self._subscribed = subscribed
        self._budget = budget
        self._is_closed = False
        self._prefixes: set[str] = set()
        self._waiting: deque[bytes] = deque()
        self._has_message = asyncio.Event()

    def send(self, message: bytes) -> None:
        """Queue an encoded message and charge it to the budget, which may evict subscribers.

        The message is dropped if the queue is full or the connection is closed.
        """
        if len(self._waiting) < self._high_water_mark and not self._is_closed:
            self._waiting.append(message)
            self._has_message.set()
            self._budget.take(self, _QUEUED_BYTES, message)

    def close(self) -> None:
        """Abort the connection, and release its subscriptions and queued messages. Idempotent."""
        if self._is_closed:
            return
        self._is_closed = True
        self._writer.transport.abort()
        for prefix in self._prefixes:
            self._subscribed(self, prefix, False)
        size = sum(map(len, self._prefixes)) + _SUBSCRIPTION_BYTES * len(self._prefixes)
        self._budget.give(self, size)
        self._prefixes.clear()
        while self._waiting:
            self._budget.give(self, _QUEUED_BYTES, self._waiting.pop())
        self._budget.leave(self)

    async def serve(self) -> None:
        """Do the handshake, then receive subscriptions and send messages until the connection ends.

        Always calls ``close`` at the end. Network and protocol errors are not raised.
        """
        try:
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                knows_ping = await self._greet()
            ttl = round(SILENCE_SECONDS * 10).to_bytes(2)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._send_all(_command(b"PING", ttl) if knows_ping else b""))
                tasks.create_task(self._receive_all())
        except* OSError, EOFError, ProtocolError:
            pass
        finally:
            self.close()

    async def _greet(self) -> bool:
        """Exchange greetings, and return whether the peer speaks ZMTP 3.1, which has PING."""
        read = self._reader.readexactly
        write = self._write
        write(_SIGNATURE + b"\x03")
        signature = await read(len(_SIGNATURE))
        if signature[0] != _SIGNATURE[0] or not signature[-1] & 1:
            raise ProtocolError
        (major,) = await read(1)
        if major == _VERSION_2:
            write(b"\x01" + _frame(b"", 0))  # the socket type PUB, and an empty identity
            await read(1)
            await self._read_frame()
            return False
        write(b"\x01" + _SECURITY + bytes(32))
        rest = await read(1 + len(_SECURITY) + 32)
        if not rest.startswith(_SECURITY, 1):
            raise ProtocolError
        write(_command(b"READY", b"\x0bSocket-Type\0\0\0\x04XPUB"))
        flags, ready = await self._read_frame()
        if not (flags & _COMMAND and ready.startswith(b"\x05READY")):
            raise ProtocolError
        return (major, rest[0]) >= (3, 1)

    def _write(self, data: bytes) -> None:
        """Write to the connection without waiting. Raise ``EOFError`` if it is closing."""
        if self._writer.is_closing():  # uvloop would raise RuntimeError
            raise EOFError
        self._writer.write(data)

    async def _read_frame(self) -> tuple[int, bytes]:
        """Read a frame, and return its flags and body.

        Raise ``ProtocolError`` if it is too long.
        """
        (flags,) = await self._reader.readexactly(1)
        size = int.from_bytes(await self._reader.readexactly(8 if flags & _LONG else 1))
        if size > FRAME_BYTES_MAX:
            raise ProtocolError
        return flags, await self._reader.readexactly(size)

    async def _receive_all(self) -> None:
        """Handle the peer's subscriptions, cancellations and PINGs until the connection fails."""
        while True:
            flags, body = await self._read_frame()
            if flags & _COMMAND and body:
                kind = body[1 : 1 + body[0]]
                data = body[1 + body[0] :]
            else:
                kind = body[:1]
                data = body[1:]
            if kind in (b"SUBSCRIBE", _SUBSCRIBE, b"CANCEL", _CANCEL):
                self._change(data.decode("latin-1"), is_added=kind in (b"SUBSCRIBE", _SUBSCRIBE))
            elif kind == b"PING":
                self.send(_command(b"PONG", data[2:]))
            await asyncio.sleep(0)

    def _change(self, prefix: str, *, is_added: bool) -> None:
        """Add or remove a subscription, notify the publisher, and update the budget. Idempotent.

        Raises:
            EOFError: the connection is closed.
            ProtocolError: the subscriber has too many subscriptions.
        """
        if self._is_closed:
            raise EOFError
        if is_added != (prefix in self._prefixes):
            if is_added and len(self._prefixes) >= SUBSCRIPTIONS_MAX:
                raise ProtocolError
            if is_added:
                self._prefixes.add(prefix)
            else:
                self._prefixes = without(self._prefixes, prefix)
            self._subscribed(self, prefix, is_added)
            charge = self._budget.take if is_added else self._budget.give
            charge(self, len(prefix) + _SUBSCRIPTION_BYTES)

    async def _send_all(self, ping: bytes) -> None:
        """Send queued messages forever, with ``ping`` after each burst and regularly when idle."""
        while True:
            await self._send_first(ping)
            if not self._waiting:
                self._has_message.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(PING_SECONDS):
                        await self._has_message.wait()

    async def _send_first(self, ping: bytes) -> None:
        """Dequeue and send the oldest message, if any, followed by ``ping`` if none remains.

        The message stays charged to the budget until its last piece is written.
        """
        message = self._waiting[0] if self._waiting else b""
        start = 0
        while len(message) - start > BUFFER_BYTES:
            self._write(message[start : (start := start + BUFFER_BYTES)])
            await self._writer.drain()
        if self._waiting:
            self._budget.give(self, _QUEUED_BYTES, self._waiting.popleft())
        message = message[start:]
        self._write(message if self._waiting else message + ping)
        await self._writer.drain()
