"""Which connections are reported to the peers, and which options they have until then."""

import asyncio
import socket
from contextlib import ExitStack

import pytest

from oned.net.accepted import LINGER_SECONDS, AcceptedConnections, pack_ends

FLOATING = "127.0.0.10"


class Port:
    def __init__(self, stack: ExitStack, *addresses: str) -> None:
        self.stack = stack
        self.reports = []
        self.accepted = AcceptedConnections()
        self.accepted.track({*map(socket.inet_aton, addresses)}, self.reports.append)
        self.listening = stack.enter_context(socket.create_server(("", 0)))
        self.usual = keepalives(self.listening)
        self.accepted.prepare(self.listening)

    def connect(self, host: str):
        address = host, self.listening.getsockname()[1]
        self.stack.enter_context(socket.create_connection(address, source_address=("127.0.0.1", 0)))
        connection, client = self.listening.accept()
        return self.stack.enter_context(connection), self.accepted.add(connection, client)


def keepalives(connection: socket.socket) -> list[int]:
    options = (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
    return [connection.getsockopt(socket.IPPROTO_TCP, option) for option in options]


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def test_a_mapped_address_has_the_ends_of_ipv4():
    mapped = pack_ends(("::ffff:192.0.2.10", 2101, 0, 0), ("::ffff:192.0.2.99", 7, 0, 0))
    assert mapped == bytes([192, 0, 2, 10, 192, 0, 2, 99, 8, 53, 0, 7])


async def test_connections_to_the_floating_ip_are_reported_together(stack):
    port = Port(stack, FLOATING)
    first, other, second = (port.connect(host)[1] for host in (FLOATING, "127.0.0.2", FLOATING))
    port.accepted.report()
    port.accepted.report()
    assert (port.reports, other) == ([[first, second]], None)


async def test_without_named_addresses_all_from_elsewhere_are_reported(stack):
    port = Port(stack)
    assert [bool(port.connect(host)[1]) for host in ("127.0.0.2", "127.0.0.1")] == [True, False]


async def test_eager_keepalives_end_with_the_report(stack):
    """They would end the connection of a client that is silent for a few seconds."""
    port = Port(stack, FLOATING)
    tracked, other = port.connect(FLOATING)[0], port.connect("127.0.0.2")[0]
    idle, interval, count = keepalives(tracked)
    assert idle + interval * count < 7
    port.accepted.report()
    await asyncio.sleep(0.01)
    assert keepalives(tracked) == keepalives(other) == port.usual


async def test_a_closed_connection_is_withdrawn_only_after_its_last_answer_can_have_arrived(stack):
    port = Port(stack, FLOATING)
    _, ends = port.connect(FLOATING)
    now = asyncio.get_running_loop().time
    before = now()
    port.accepted.remove(ends)
    assert port.accepted.take_closed(before + LINGER_SECONDS / 2) == []
    assert port.accepted.take_closed(now() + LINGER_SECONDS) == [ends]
    assert port.accepted.is_empty
