"""A read stops when its client leaves. A write does not, and a half-closed client is served."""

import asyncio
import http.client
import io
import socket
import struct
import xmlrpc.client
from contextlib import asynccontextmanager, suppress
from itertools import product
from types import SimpleNamespace

import pytest
from lxml import etree

from oned.api.server import ApiServer
from oned.model.calls.registry import MULTICALL, Registry, Where
from oned.model.common.lists import Stream
from oned.net import disconnects, event_loop
from oned.raft.types import Configuration, Role, ServerId
from tests.oned.api.conftest import ONEADMIN, make_database, member

BOTH_PARSERS = pytest.mark.parametrize("header", ["", "X-Other: 1\r\n"], ids=["simple", "aiohttp"])
READS = pytest.mark.parametrize(
    ("method", "server"), [*product(["sliced", "streamed", MULTICALL], [0, 1])]
)
"""Server 1 is a follower, which forwards these methods."""


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch):
    monkeypatch.setattr(disconnects, "_POLL_SECONDS", 0.002)


class Computation:
    """Methods that compute until ``may_end`` is set."""

    def __init__(self):
        self.steps = 0
        self.servers = []
        self.may_end = False
        self.has_ended = False
        self.registry = Registry()
        self.registry.read("sliced", self.sliced, where=Where.LEADER)
        self.registry.read("streamed", lambda _: Stream("A", self.parts), where=Where.LEADER)
        self.registry.write("write", self.sliced)

    def run(self, _call=None):
        while not self.may_end:
            self.steps += 1
            yield
        self.has_ended = True
        return "<A></A>"

    def sliced(self, call):
        return call.sliced("key", self.run)

    def parts(self):
        return ("" for _ in self.run())

    async def wait_for_progress(self):
        before = self.steps
        while self.steps == before:
            await asyncio.sleep(0.002)

    async def wait_until_idle(self):
        while any(api._calls._in_progress for api in self.servers):
            await asyncio.sleep(0.002)


@asynccontextmanager
async def running_call(config, method, server, header, *, copies=1, version="1.1"):
    """Start a leader and a follower, and yield a client's socket once its call is computing."""
    work = Computation()
    databases = [make_database(member(0)), make_database(member(0))]
    servers = [ApiServer(database, config, registry=work.registry) for database in databases]
    for api in servers:
        await api.start()
    work.servers = servers
    follower = databases[1]
    leader = member(0, endpoint=f"http://127.0.0.1:{servers[0].port}/RPC2")
    follower.members = Configuration((leader, member(1)))
    follower.state = follower.state._replace(server_id=ServerId(1), role=Role.FOLLOWER)
    body = xmlrpc.client.dumps((ONEADMIN,), method)
    if method == MULTICALL:
        body = xmlrpc.client.dumps(([{"methodName": "sliced", "params": [ONEADMIN]}],), method)
    request = f"POST /RPC2 HTTP/{version}\r\nHost: a\r\nContent-Length: {len(body)}\r\n"
    request += f"{header}\r\n{body}"
    try:
        with socket.create_connection(("127.0.0.1", servers[server].port), timeout=8) as client:
            async with asyncio.timeout(8):  # less than the timeout of a forwarded call
                client.sendall(request.encode() * copies)
                await work.wait_for_progress()
                yield client, work
    finally:
        work.may_end = True
        for api, database in zip(servers, databases, strict=True):
            await api.stop()
            database.close()


async def close(client):
    """Read what has arrived first, so that the server gets a FIN and no reset."""
    client.setblocking(False)
    with suppress(BlockingIOError):
        client.recv(65536)
    client.close()


async def reset(client):
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


async def close_after_a_probe(client):
    client.shutdown(socket.SHUT_WR)
    await asyncio.to_thread(client.recv, 1)
    await close(client)


@BOTH_PARSERS
@READS
@pytest.mark.parametrize("leave", [close, reset, close_after_a_probe])
def test_a_read_stops_when_its_client_leaves(config, method, server, header, leave):
    async def scenario():
        async with running_call(config, method, server, header) as (client, work):
            await leave(client)
            await work.wait_until_idle()
            work.may_end = True
            await asyncio.sleep(0.01)
            assert not work.has_ended

    event_loop.run(scenario())


@BOTH_PARSERS
@READS
def test_a_half_closed_client_gets_its_slow_answers_intact(config, method, server, header):
    class Received(io.BytesIO):
        def close(self):
            """Stay open for the next response."""

    async def scenario():
        async with running_call(config, method, server, header, copies=2) as (client, work):
            client.shutdown(socket.SHUT_WR)
            await asyncio.to_thread(client.recv, 1, socket.MSG_PEEK)
            for _ in range(10):  # some polls
                await work.wait_for_progress()
            work.may_end = True
            with client.makefile("rb") as file:
                return await asyncio.to_thread(file.read)

    received = Received(event_loop.run(scenario()))
    for _ in range(2):
        response = http.client.HTTPResponse(SimpleNamespace(makefile=lambda _mode: received))
        response.begin()
        answer = xmlrpc.client.loads(response.read())[0][0]
        assert (answer[0][0] if method == MULTICALL else answer)[:2] == [True, "<A></A>"]
    assert received.read() == b""


def test_the_probes_of_a_multicall_without_chunks_are_only_whitespace(config):
    async def scenario():
        async with running_call(config, MULTICALL, 0, "", version="1.0") as (client, work):
            client.shutdown(socket.SHUT_WR)
            for _ in range(10):  # some polls
                await work.wait_for_progress()
            work.may_end = True
            with client.makefile("rb") as file:
                return await asyncio.to_thread(file.read)

    results = etree.fromstring(event_loop.run(scenario()).partition(b"\r\n\r\n")[2]).find(".//data")
    assert results.text.isspace()
    assert results.findtext(".//string") == "<A></A>"


@BOTH_PARSERS
@pytest.mark.parametrize("server", [0, 1])
@pytest.mark.parametrize("leave", [close, reset])
def test_a_write_goes_on_without_its_client(config, server, header, leave):
    async def scenario():
        async with running_call(config, "write", server, header) as (client, work):
            await leave(client)
            for _ in range(10):  # some polls
                await work.wait_for_progress()
            work.may_end = True
            await work.wait_until_idle()
            assert work.has_ended

    event_loop.run(scenario())
