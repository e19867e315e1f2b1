"""The tunnel's access checks and limits. tests/cloud/test_guest_access.py has real hosts."""

import asyncio
from contextlib import asynccontextmanager

import aiohttp
import pytest
from aiohttp import WSCloseCode

from oned.api.channels import tunnels
from oned.cli.client import Client, ClientError
from oned.cli.toolkit import tunnel


class EchoHost:
    """Returns its input, and holds one block."""

    def __init__(self):
        self.requests, self.blocks, self.closed = [], asyncio.Queue(1), asyncio.Event()
        self.read, self.write = self.blocks.get, self.blocks.put

    @asynccontextmanager
    async def open(self, _target, _program, request):
        self.requests.append(request)
        try:
            yield self
        finally:
            self.closed.set()

    def write_eof(self):
        self.blocks.put_nowait(b"")


@pytest.fixture
async def host(server, one, monkeypatch):
    monkeypatch.setattr(tunnels, "RECHECK_SECONDS", 0.02)
    for name in ("alice", "bob"):
        await one("user.allocate", name, "a-secret", "core", [])
    await one("host.allocate", "node", "dummy", "dummy", -1)
    await one("vn.allocate", "NAME=a VN_MAD=bridge AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9]", -1)
    for vm in range(2):
        await one(
            "vm.allocate", "CPU=1 MEMORY=64 NIC=[NETWORK_ID=0] NIC=[NETWORK_ID=0, SSH=YES]", True
        )
        await one("vm.chown", vm, 2, 1)
    await one("vm.deploy", 0, 0)
    await one("vm.chmod", 0, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    server.changes.services.streams = EchoHost()
    return server.changes.services.streams


@pytest.fixture
def connect(server, host):
    endpoint = f"http://127.0.0.1:{server.port}/RPC2"
    return lambda path, session="alice:a-secret": tunnel.connect(Client(endpoint, session), path)


@pytest.mark.parametrize(("query", "ip"), [("", "192.0.2.2"), ("?nic=0", "192.0.2.1")])
async def test_bytes_reach_the_leased_address(connect, host, query, ip):
    async with connect(f"0/tcp/22{query}") as socket:
        await socket.send_bytes(b"\0\xff")
        assert await socket.receive_bytes() == b"\0\xff"
        await socket.send_bytes(b"")
        assert (await socket.receive()).data == WSCloseCode.OK
    assert [(it["ip"], it["port"]) for it in host.requests] == [(ip, 22)]


@pytest.mark.parametrize(
    ("path", "session", "message"),
    [
        ("0/serial", "alice:wrong", "password is wrong"),
        ("0/serial", "bob:a-secret", "MANAGE VM"),
        ("1/serial", "alice:a-secret", "state is HOLD"),
        ("9/serial", "alice:a-secret", "Error getting virtual machine"),
        ("0/vnc", "alice:a-secret", "no GRAPHICS"),
        ("0/tcp/22?nic=5", "alice:a-secret", "no NIC 5"),
        ("0/tcp/65536", "alice:a-secret", "A tunnel is at"),
        ("0/tcp/22?ip=192.0.2.3", "alice:a-secret", "A tunnel is at"),
    ],
)
async def test_a_refusal_reaches_no_host(connect, host, path, session, message):
    with pytest.raises(ClientError, match=message):
        async with connect(path, session):
            pass
    assert not host.requests


@pytest.mark.parametrize(
    "revocation",
    [
        ("vm.chown", 0, 3, 1),
        ("user.passwd", 2, "new-word"),
        ("vm.lock", 0, 1),
        ("vn.rm_ar", 0, 0, True),
    ],
)
async def test_a_tunnel_ends_with_its_rights_or_lease(connect, host, one, revocation):
    async with connect("0/tcp/22") as socket:
        await one(*revocation)
        assert (await socket.receive(10)).data == WSCloseCode.POLICY_VIOLATION
    assert host.closed.is_set()


async def test_only_pages_of_the_same_origin_may_connect(server, host):
    own = f"http://127.0.0.1:{server.port}"
    async with aiohttp.ClientSession(
        own, headers={"Authorization": aiohttp.encode_basic_auth("alice", "a-secret")}
    ) as browser:
        with pytest.raises(aiohttp.WSServerHandshakeError, match="403"):
            await browser.ws_connect("/tunnel/vm/0/serial", origin="http://other.example")
        async with browser.ws_connect(
            "/tunnel/vm/0/serial", origin=own, protocols=["binary"]
        ) as socket:
            assert socket.protocol == "binary"


@pytest.fixture
def one_each(monkeypatch):
    monkeypatch.setattr(tunnels, "PER_USER", 1)


@pytest.mark.usefixtures("one_each")
async def test_each_user_has_a_limit(connect):
    async with connect("0/serial"), connect("0/serial", "oneadmin:opennebula"):
        with pytest.raises(ClientError, match="Too many tunnels"):
            async with connect("0/serial"):
                pass


async def test_a_client_that_does_not_read_is_slowed_down(connect):
    block, sent = bytes(tunnels.MESSAGE_BYTES), 0
    async with connect("0/serial") as socket:
        while True:
            sending = asyncio.create_task(socket.send_bytes(block))
            sent += 1
            assert sent < 100, "the server buffers without a limit"
            await asyncio.wait([sending], timeout=0.5)
            if not sending.done():
                break
        for _ in range(sent):
            assert await socket.receive_bytes() == block
        await sending


async def test_a_stopping_server_says_so(connect, server):
    async with connect("0/serial") as socket:
        message, _ = await asyncio.gather(socket.receive(), server.stop())
    assert message.extra == "The server stops"
