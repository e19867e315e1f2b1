"""Carries the requests and replies of calls on the connection that also carries Raft's messages.

A message is cut into chunks, and the chunks of concurrent messages take turns. The sender pauses
while ``WINDOW_BYTES`` are unacknowledged. So however large the calls and however slow the network,
a heartbeat waits behind at most that much call data and one more chunk.
"""

from collections.abc import Callable
from typing import NamedTuple

from oned.base.errors import PeerError
from oned.node.transport.codec import CallAck, CallChunk, Frame

CHUNK_BYTES = 8 << 10
WINDOW_BYTES = 32 << 10

MESSAGE_BYTES = 2 << 20
"""The largest request or reply."""

CALLS_MAX = 512
"""The most concurrent calls in each direction of a connection."""

_FRAMING_BYTES = 64
"""Counted for each chunk besides its data, so that the window also limits the number of chunks."""


class MessageId(NamedTuple):
    """Identifies the request or the reply of a call. Each end numbers the calls that it makes."""

    number: int
    is_reply: bool


class CallStream:
    """Splits and reassembles the messages of one connection. It does no I/O itself.

    Args:
        send: queues a frame. It must neither drop nor reorder frames.
    """

    def __init__(self, send: Callable[[Frame], None]) -> None:
        self._send = send
        self._outgoing: dict[MessageId, memoryview] = {}
        self._incoming: dict[MessageId, bytearray] = {}
        self._bytes_in_flight = 0
        self._bytes_to_acknowledge = 0

    def send(self, message_id: MessageId, data: bytes) -> None:
        """Queue a message, and send as much of it as the window allows."""
        self._outgoing[message_id] = memoryview(data)
        self._fill_window()

    def unsent_bytes(self, message_id: MessageId) -> int:
        """Return how many bytes of a message still wait for room in the window."""
        return len(self._outgoing.get(message_id, b""))

    def discard(self, number: int, *, is_caller: bool) -> None:
        """Drop the unsent data and the partly received message of the call ``number``.

        ``is_caller`` is True for a call that this end has made, and False for one from the peer.
        """
        self._outgoing.pop(MessageId(number, is_reply=not is_caller), None)
        self._incoming.pop(MessageId(number, is_reply=is_caller), None)

    def receive_ack(self, ack: CallAck) -> None:
        """Free the acknowledged part of the window, and send further chunks."""
        self._bytes_in_flight -= ack.size
        self._fill_window()

    def receive_chunk(self, chunk: CallChunk) -> bytes | None:
        """Store a chunk, and return its message if that is now complete, else None.

        An acknowledgement is sent whenever half a window of data has arrived.

        Raises:
            PeerError: the message is too large, or too many messages are incomplete.
        """
        self._bytes_to_acknowledge += len(chunk.data) + _FRAMING_BYTES
        if self._bytes_to_acknowledge >= WINDOW_BYTES // 2:
            self._send(CallAck(self._bytes_to_acknowledge))
            self._bytes_to_acknowledge = 0
        message_id = MessageId(chunk.number, chunk.is_reply)
        message = self._incoming.setdefault(message_id, bytearray())
        message += chunk.data
        if len(message) > MESSAGE_BYTES or len(self._incoming) > 2 * CALLS_MAX + 1:
            raise PeerError("its calls are too large or too many")
        return bytes(self._incoming.pop(message_id)) if chunk.is_last else None

    def _fill_window(self) -> None:
        """Send one chunk of each queued message in turn, until the window is full."""
        while self._outgoing and self._bytes_in_flight < WINDOW_BYTES:
            message_id = next(iter(self._outgoing))
            unsent = self._outgoing.pop(message_id)
            data = bytes(unsent[:CHUNK_BYTES])
            if rest := unsent[CHUNK_BYTES:]:
                self._outgoing[message_id] = rest
            self._bytes_in_flight += len(data) + _FRAMING_BYTES
            self._send(CallChunk(message_id.number, message_id.is_reply, data, is_last=not rest))
