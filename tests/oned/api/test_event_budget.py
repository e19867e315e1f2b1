"""Subscribers of the event port share one budget, and the largest is disconnected first."""

import asyncio
import socket
import sys

import pytest

from oned.api.channels import zmtp
from oned.api.channels.event_budget import Budget, without

HELLO = (
    b"\xff" + bytes(8) + b"\x7f\x03\x01" + b"NULL".ljust(52, b"\0")
    + b"\x04\x19\x05READY\x0bSocket-Type\0\0\0\x03SUB"
)  # fmt: skip
BYTES = 2**20


class Port:
    """Subscribers at one end of a socket pair each."""

    def __init__(self):
        self.evicted, self.topics, self.open = [], set(), []
        self.budget = Budget(BYTES, 8, self.evicted.append)

    async def connect(self, address, topics=()):
        ours, theirs = socket.socketpair()
        ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        streams = await asyncio.open_connection(sock=ours)
        subscriber = zmtp.Subscriber(*streams, 1000, self._follow, self.budget)
        self.budget.join(subscriber, address)
        subscriber.serving = asyncio.create_task(subscriber.serve())
        subscriber.peer, writer = await asyncio.open_connection(sock=theirs, limit=1024)
        self.open.append((subscriber, writer))
        writer.write(HELLO + b"".join(zmtp.encode([b"\x01" + it.encode()]) for it in topics))
        async with asyncio.timeout(30):
            while topics and topics[-1] not in self.topics and not subscriber.serving.done():
                await asyncio.sleep(0.001)
        return subscriber

    def _follow(self, _subscriber, topic, is_added):
        (self.topics.add if is_added else self.topics.remove)(topic)


@pytest.fixture
async def port():
    yield (port := Port())
    for subscriber, writer in port.open:
        writer.transport.abort()
        subscriber.serving.cancel()
    await asyncio.wait([subscriber.serving for subscriber, _ in port.open])
    assert (port.budget.used, port.topics) == (0, set())
    assert (port.budget._members, port.budget._holders) == ({}, {})


def topics(name, count):
    return [f"{name} {number}".ljust(1000) for number in range(count)]


async def test_the_largest_subscriber_goes_though_another_one_asked_for_more(port):
    await port.connect("a", ["small"])
    large = await port.connect("a", topics("large", 700))
    await port.connect("a", late := topics("late", 100))
    assert port.topics == {"small", *late}
    await large.serving


async def test_many_small_subscribers_of_one_address_do_not_push_out_anothers(port):
    await port.connect("oneflow", kept := topics("kept", 200))
    for number in range(7):
        await port.connect("many", topics(number, 100))
    assert port.topics >= set(kept)
    assert set(port.evicted) == {"many"}


async def test_one_address_cannot_take_all_connections(port):
    for number in range(8):
        await port.connect("many", [str(number)])
    await port.connect("other", ["other"])
    assert port.topics == {*"0123456", "other"}


async def test_a_message_counts_once_and_one_who_does_not_read_goes(port):
    reading, *stalled = [await port.connect("a", [name]) for name in "abcd"]
    for number in range(20):
        message = zmtp.encode([bytes([number]) * (BYTES // 8)])
        for subscriber in (reading, *stalled):
            subscriber.send(message)
        received = b""
        while message not in received:
            received += await reading.peer.read(BYTES)
        assert port.budget.used <= BYTES
        assert number > 6 or not port.evicted
    assert port.topics == {"a"}


def test_cancelled_subscriptions_leave_no_memory_behind():
    items = set(range(10_000))
    for item in range(1, 10_000):
        items = without(items, item)
    assert items == {0}
    assert sys.getsizeof(items) < 1024
