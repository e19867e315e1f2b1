"""Chunking and flow control of calls, between two streams whose frames the test delivers."""

from collections import deque
from random import Random

import pytest

from oned.base.errors import PeerError
from oned.node.transport import codec
from oned.node.transport.call_streams import (
    CALLS_MAX,
    CHUNK_BYTES,
    MESSAGE_BYTES,
    WINDOW_BYTES,
    CallStream,
    MessageId,
)
from oned.node.transport.codec import CallChunk


def transfer(messages):
    """Return the messages by number in order of arrival, and the most bytes ever on the wire."""
    wire = deque()
    sender = CallStream(lambda frame: wire.append(codec.encode(frame)))
    receiver = CallStream(sender.receive_ack)
    for number, message in enumerate(messages):
        sender.send(MessageId(number, is_reply=False), message)
    arrived = {}
    peak_bytes = 0
    while wire:
        peak_bytes = max(peak_bytes, sum(map(len, wire)))
        chunk = codec.decode(wire.popleft())
        if (message := receiver.receive_chunk(chunk)) is not None:
            arrived[chunk.number] = message
    return arrived, peak_bytes


def test_messages_arrive_intact_and_leave_the_connection_free_for_heartbeats():
    sizes = [MESSAGE_BYTES, *[0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 99_999] * 20]
    messages = list(map(Random(0).randbytes, sizes))
    arrived, peak_bytes = transfer(messages)
    assert arrived == dict(enumerate(messages))
    assert peak_bytes <= WINDOW_BYTES + CHUNK_BYTES


def test_a_small_message_overtakes_a_large_one():
    arrived, _ = transfer([bytes(10 * WINDOW_BYTES), b"small"])
    assert list(arrived) == [1, 0]


@pytest.mark.parametrize(
    ("size", "count"), [(MESSAGE_BYTES + 1, 1), (CHUNK_BYTES + 1, 3 * CALLS_MAX)]
)
def test_a_peer_that_exceeds_a_limit_is_refused(size, count):
    with pytest.raises(PeerError, match="too large or too many"):
        transfer([bytes(size)] * count)


def test_a_logged_chunk_shows_no_password():
    assert "secret" not in repr(CallChunk(1, is_reply=False, data=b"alice:secret", is_last=True))
