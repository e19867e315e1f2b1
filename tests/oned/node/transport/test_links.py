"""What a connection does when it is closed, and when its peer is slow."""

import asyncio

import pytest

from oned.node.transport import codec
from oned.node.transport.codec import Adopt, Hello
from oned.node.transport.links import QUEUE_FRAMES, Link
from oned.raft.types import ServerId, Term


class Slow:
    """A socket that takes everything and never gets done with it."""

    closed = False

    async def send_bytes(self, _data: bytes) -> None:
        await asyncio.Event().wait()

    async def close(self) -> None:
        self.closed = True


async def test_closing_ends_the_writer_and_the_socket():
    socket = Slow()
    link = Link("peer", socket)
    link.send(Hello(1, "", ServerId(1), "", True))
    await link.close()
    assert socket.closed


async def test_whoever_is_cancelled_while_it_closes_a_connection_is_cancelled():
    link = Link("peer", Slow())
    closing = asyncio.create_task(link.close())
    await asyncio.sleep(0)
    closing.cancel()
    with pytest.raises(asyncio.CancelledError):
        await closing


async def test_a_full_queue_drops_other_frames_but_no_greeting():
    sent: asyncio.Queue[bytes] = asyncio.Queue()
    socket = Slow()
    socket.send_bytes = sent.put
    link = Link("peer", socket)
    other = Adopt("zone", ServerId(1), Term(1), ServerId(0))
    hello = Hello(1, "", ServerId(1), "another disk", True)
    assert [link.send(other) for _ in range(QUEUE_FRAMES + 1)] == [True] * QUEUE_FRAMES + [False]
    assert link.send(hello)
    assert link.send(other)
    assert [codec.decode(await sent.get()) for _ in range(2)] == [hello, other]
    await link.close()
