"""What becomes of forwarded calls when another server takes over. Leaders are bare servers."""

import asyncio
import contextlib
import socket

import pytest
from aiohttp import web

from lab.zonelab.machines import Network
from oned.api import attempts, forwarding
from oned.api.forwarding import Forwarder
from oned.api.leader import Leader
from oned.api.services import Services
from oned.api.steps.request import Envelope, Request
from oned.api.steps.route import Routing
from oned.model.calls.failures import Failure
from oned.raft.types import Configuration, ServerId
from oned.resources.catalogue import all_methods
from oned.transactions.fair_scheduling import Account, Work
from tests.oned.api.conftest import member  # type: ignore[import-not-found]

pytestmark = pytest.mark.integration

MAX_WAIT_SECONDS = 30
"""Far less than the timeout of a slow call, which these are."""


class Server:
    """Answers with its name, once ``may_answer`` is set."""

    def __init__(self, name, address):
        self.name, self.endpoint = name, f"http://{address}:2633/RPC2"
        self.calls = asyncio.Queue()
        self.may_answer = asyncio.Event()
        self.may_answer.set()

    async def handle(self, request):
        self.calls.put_nowait(await request.read())
        await self.may_answer.wait()
        return web.Response(text=self.name)


@pytest.fixture
async def servers(site, database):
    """The leader, and its successor."""
    found = []
    async with contextlib.AsyncExitStack() as stack:
        for name, machine in site.machines.items():
            found.append(server := Server(name, site.address(name, Network.clients)))
            runner = web.ServerRunner(web.Server(server.handle), shutdown_timeout=0.01)
            await runner.setup()
            stack.push_async_callback(runner.cleanup)
            with machine.entered():
                listening = socket.create_server(("", 2633))
            await web.SockSite(runner, listening).start()
        others = (member(n, endpoint=each.endpoint) for n, each in enumerate(found, 1))
        database.members = Configuration((member(0), *others))
        database.follow(ServerId(1))
        yield found


@pytest.fixture
async def call(servers, database, config, monkeypatch):
    """Starts a slow write of one user to the current leader. It has no key, as in an upgrade."""
    monkeypatch.setattr(forwarding, "CONNECTIONS_EACH", 2)
    forwarder = Forwarder()
    services = Services(database, config)
    routing = Routing(services, Leader(services, forwarder), forwarder)
    monkeypatch.setattr(routing, "_keeps_receipts", lambda _request: False)
    method = all_methods().get("one.image.allocate")

    async def forward(body):
        request = Request(method.name, method, "", (), Envelope(body, Work(Account())))
        async with asyncio.timeout(MAX_WAIT_SECONDS):
            return await routing.run(request, lambda call: routing.forward(call, 2))

    yield lambda body: asyncio.create_task(forward(body))
    await forwarder.close()


async def test_a_call_that_could_not_connect_goes_to_the_successor(site, servers, database, call):
    site.drop_packets("a")
    waiting = call(b"write")
    await asyncio.sleep(0.1)
    database.follow(ServerId(2))
    assert await waiting == b"b"
    assert [each.calls.qsize() for each in servers] == [0, 1]


async def test_an_unacknowledged_call_is_unknown_and_is_not_delivered_later(
    site, servers, database, call
):
    assert await call(b"opens a connection") == b"a"
    site.drop_packets("a")
    waiting = call(b"write")
    await asyncio.sleep(0.5)
    assert not waiting.done(), "without a successor, the leader may still come back"
    database.follow(ServerId(2))
    with pytest.raises(Failure, match="Outcome unknown"):
        await waiting
    site.repair("a")
    await asyncio.sleep(1.5)  # TCP would have repeated it by now
    assert [each.calls.qsize() for each in servers] == [1, 0]


async def test_a_call_with_which_the_machine_died_is_unknown(site, servers, database, call):
    servers[0].may_answer.clear()
    waiting = call(b"write")
    await servers[0].calls.get()
    await asyncio.sleep(0.1)  # for a delayed acknowledgement
    site.drop_packets("a")
    database.follow(ServerId(2))
    with pytest.raises(Failure, match="Outcome unknown: the connection to the leader was lost"):
        await waiting
    assert servers[1].calls.empty()


async def test_a_living_former_leader_keeps_its_calls_and_leaves_room_for_the_successor(
    servers, database, call, monkeypatch
):
    monkeypatch.setattr(forwarding, "CONNECTIONS_MAX", 2)
    servers[0].may_answer.clear()
    waiting = [call(b"slow") for _ in range(2)]
    for _ in waiting:
        await servers[0].calls.get()
    database.follow(ServerId(2))
    assert await call(b"write") == b"b"
    await asyncio.sleep(3.5)  # longer than the kernel waits for a dead machine
    servers[0].may_answer.set()
    assert await asyncio.gather(*waiting) == [b"a", b"a"]


@pytest.mark.parametrize("turns", range(12))
async def test_no_call_fails_whenever_a_living_leader_is_replaced(
    servers, database, call, monkeypatch, turns
):
    monkeypatch.setattr(attempts, "LOOK_SECONDS", 0)
    waiting = call(b"write")
    for _ in range(turns):
        await asyncio.sleep(0)
    database.follow(ServerId(2))
    answer = await waiting
    assert [each.name.encode() for each in servers for _ in range(each.calls.qsize())] == [answer]
