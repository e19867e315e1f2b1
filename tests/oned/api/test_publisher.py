"""The event port, with libzmq as its subscriber."""

import asyncio
import socket
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace

import pyone
import pytest
import zmq
import zmq.asyncio
from lxml import etree
from structlog.testing import capture_logs

from lab.processes import free_ports
from oned.api.channels import publisher, zmtp
from oned.api.channels.event_budget import Budget
from oned.config.publisher import Options
from oned.config.settings import EventSettings
from oned.model.calls.registry import WITHHELD
from oned.model.tables.row_changes import RowChange
from oned.net.accepted import AcceptedConnections
from oned.transactions.feed import Feed
from oned.transactions.vault import Vault


async def test_a_taken_port_is_bound_later_and_follows_subscriptions(server, one, monkeypatch):
    monkeypatch.setattr(publisher, "REBIND_SECONDS", 0.01)
    services, outbox, followed = server.changes.services, server.changes.outbox, asyncio.Queue()
    with socket.create_server(("127.0.0.1", 0)) as holder, capture_logs() as logs:
        options = Options(port=holder.getsockname()[1])
        services.config = replace(services.config, events=EventSettings(options=options))
        events = publisher.Publisher(
            server.changes, Feed(followed.put_nowait), AcceptedConnections()
        )
        events.start()
        while not logs:
            await asyncio.sleep(0.01)
        assert "already in use" in logs[0]["reason"]
    try:
        with zmq.asyncio.Context() as context, context.socket(zmq.SUB) as subscriber:
            subscriber.subscribe("EVENT API one.cluster.")
            subscriber.connect(f"tcp://127.0.0.1:{options.port}")
            assert "vm_pool" in await followed.get()
            assert not outbox.wants("one.vm.action")
            await one("cluster.allocate", "rack")
            assert (await subscriber.recv_multipart())[0] == b"EVENT API one.cluster.allocate 1"
        assert not await followed.get()
        assert not outbox.wants("one.cluster.allocate")
    finally:
        await events.stop()


TOPIC = b"EVENT API one.cluster.allocate 1"
GREETING = b"\xff" + bytes(8) + b"\x7f"
READY = b"\x04\x19\x05READY\x0bSocket-Type\0\0\0\x03SUB"


def version_3(minor, security=b"NULL"):
    return GREETING + bytes([3, minor]) + security.ljust(52, b"\0") + READY


class Port:
    """A running publisher."""

    def __init__(self, server, one):
        self.number, self._one, self._outbox = free_ports(1)[0], one, server.changes.outbox
        self._clusters = 0

    async def until_subscribed(self, *, is_subscribed=True):
        async with asyncio.timeout(30):
            while self._outbox.wants("one.cluster.allocate") != is_subscribed:
                await asyncio.sleep(0.01)

    async def publish(self):
        self._clusters += 1
        await self._one("cluster.allocate", f"rack-{self._clusters}")


@pytest.fixture
async def port(server, one):
    port, services = Port(server, one), server.changes.services
    options = Options(port=port.number)
    services.config = replace(services.config, events=EventSettings(options=options))
    events = publisher.Publisher(server.changes, Feed(lambda _: None), AcceptedConnections())
    events.start()
    port.publisher = events
    while True:
        with suppress(ConnectionRefusedError):
            _, writer = await asyncio.open_connection("127.0.0.1", port.number)
            writer.close()
            break
    yield port
    await events.stop()


class MovingAddress:
    """Relays connections. After ``move``, the open ones get no more packets, and no reset."""

    def __init__(self, port):
        self._port, self._relays, self._writers = port, [], []
        self._answered = asyncio.Event()

    async def __aenter__(self):
        self._server = await asyncio.start_server(self._connect, "127.0.0.1", 0)
        self.url = f"tcp://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_):
        self._server.close()
        self.move()
        for writer in self._writers:
            writer.close()

    async def _connect(self, reader, writer):
        from_server, to_server = await asyncio.open_connection("127.0.0.1", self._port)
        self._writers += [writer, to_server]
        for pair in ((reader, to_server), (from_server, writer)):
            self._relays.append(asyncio.create_task(self._copy(*pair)))

    async def _copy(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(2**20):
                writer.write(data)
                if b"PONG" in data:
                    self._answered.set()

    async def until_heartbeat(self):
        await self._answered.wait()

    def move(self):
        for relay in self._relays:
            relay.cancel()
        for to_server in self._writers[1::2]:
            to_server.close()


@pytest.mark.parametrize("last", ["a heartbeat", "an event"])
async def test_a_subscriber_reconnects_when_its_connection_goes_silent(port, monkeypatch, last):
    """FireEdge and OneFlow set no heartbeat or keepalive, and only wait."""
    monkeypatch.setattr(zmtp, "SILENCE_SECONDS", 1.0)
    monkeypatch.setattr(zmtp, "PING_SECONDS", 0.2)
    async with MovingAddress(port.number) as address:
        with zmq.asyncio.Context() as context, context.socket(zmq.SUB) as subscriber:
            subscriber.subscribe(TOPIC)
            subscriber.connect(address.url)
            await port.until_subscribed()
            if last == "an event":
                publishing = asyncio.create_task(port.publish())
                await subscriber.recv_multipart()
                address.move()
                await publishing
            else:
                await address.until_heartbeat()
                address.move()
            receiving = subscriber.recv_multipart()
            await port.until_subscribed(is_subscribed=False)
            await port.until_subscribed()
            await port.publish()
            assert (await receiving)[0] == TOPIC


async def test_a_message_arrives_once_and_only_while_it_is_wanted(port):
    with zmq.asyncio.Context() as context, context.socket(zmq.SUB) as subscriber:
        subscriber.heartbeat_ivl = 10
        subscriber.heartbeat_timeout = 30_000
        subscriber.connect(f"tcp://127.0.0.1:{port.number}")
        for prefix in (b"EVENT API one.cluster.", TOPIC):
            subscriber.subscribe(prefix)
        await port.until_subscribed()
        for number in (1, 2):
            await port.publish()
            assert f"rack-{number}".encode() in b64decode((await subscriber.recv_multipart())[1])
        for prefix in (b"EVENT API one.cluster.", TOPIC):
            subscriber.unsubscribe(prefix)
        await port.until_subscribed(is_subscribed=False)


@pytest.mark.parametrize("greeting", [GREETING + b"\x01\x02\0\0", version_3(0)], ids=["2.0", "3.0"])
async def test_an_older_subscriber_gets_events_and_no_heartbeat(port, greeting):
    reader, writer = await asyncio.open_connection("127.0.0.1", port.number)
    writer.write(greeting + b"\0\x06\x01EVENT")
    await port.until_subscribed()
    await port.publish()
    before = await reader.readuntil(bytes([1, len(TOPIC)]) + TOPIC)
    assert b"PING" not in before
    writer.close()


@pytest.mark.parametrize(
    "sent",
    [
        b"GET / HTTP/1.1\r\n\r\n",
        version_3(1, b"PLAIN"),
        version_3(1) + b"\x02" + (2**40).to_bytes(8),
        version_3(1) + b"".join(b"\0\x02\x01" + bytes([each]) for each in b"EFG"),
    ],
    ids=["HTTP", "a login", "a long frame", "too many subscriptions"],
)
async def test_a_peer_that_breaks_the_rules_is_disconnected(port, monkeypatch, sent):
    monkeypatch.setattr(zmtp, "SUBSCRIPTIONS_MAX", 2)
    reader, writer = await asyncio.open_connection("127.0.0.1", port.number)
    writer.write(sent)
    async with asyncio.timeout(10):
        with suppress(ConnectionResetError):
            await reader.read()
    writer.close()
    await port.until_subscribed(is_subscribed=False)


async def test_a_slow_subscriber_loses_what_exceeds_the_high_water_mark():
    ours, theirs = socket.socketpair()
    budget = Budget(1000, 1, print)
    subscriber = zmtp.Subscriber(*await asyncio.open_connection(sock=ours), 2, print, budget)
    budget.join(subscriber, "")
    for text in (b"one", b"two", b"three"):
        subscriber.send(zmtp.encode([text]))
    serving = asyncio.create_task(subscriber.serve())
    reader, writer = await asyncio.open_connection(sock=theirs)
    writer.write(version_3(1))
    assert b"\0\x03one\0\x03two\x04\x07\x04PING" in await reader.readuntil(b"PING")
    writer.close()
    await serving


SECRET = "hunter22"
VM = f"""NAME=web CPU=1 MEMORY=64 SERVICE_ID=7 ROLE_NAME=db LABELS=prod DESCRIPTION={SECRET}
    ANY={SECRET} PIN=246801357 LOGO=[A={SECRET}] USER_INPUTS=[ANY="O|text|x||{SECRET}"]
    CONTEXT=[PASSWORD={SECRET}, NAME={SECRET}, DB="$ANY"] GRAPHICS=[TYPE=vnc, PASSWD={SECRET}]
    NIC=[NETWORK_ID=0, ANY={SECRET}]"""


@pytest.fixture
async def messages(port, one):
    """Return a function that returns the parsed messages which a subscriber has got so far."""

    async def receive():
        await port.publish()
        received = []
        async with asyncio.timeout(30):
            while (frames := await subscriber.recv_multipart())[0] != TOPIC:
                received.append(etree.fromstring(b64decode(frames[1])))
        return received

    with zmq.asyncio.Context() as context, context.socket(zmq.SUB) as subscriber:
        subscriber.subscribe("")
        subscriber.connect(f"tcp://127.0.0.1:{port.number}")
        await port.until_subscribed()
        yield receive


async def test_no_event_has_a_secret_under_any_name(
    server, port, one, database, messages, *, tmp_path
):
    (tmp_path / "key").write_text("k" * 32)
    server.changes.services.vault = Vault([tmp_path / "key"])
    any_name = f"NAME=a ANY={SECRET}"
    await one("vn.allocate", f"{any_name} VN_MAD=bridge AR=[TYPE=ETHER, SIZE=4, B={SECRET}]", -1)
    await one("vm.allocate", VM, True)
    await one("vm.update", 0, f'READY = "YES" TOKEN={SECRET}', 1)
    await one("vm.updateconf", 0, f"CONTEXT=[OTHER={SECRET}]", 1)
    await one("template.instantiate", await one("template.allocate", VM), "b", True, any_name)
    uid = await one("user.allocate", "alice", SECRET, "core", [])
    await one("user.update", uid, any_name, 1)
    token = await one("user.login", "oneadmin", "", 600, -1)
    await one("user.delete", uid)
    await one("host.update", await one("host.allocate", "node", "dummy", "dummy", -1), any_name, 1)
    store = await one("datastore.allocate", f"{any_name} DS_MAD=dummy TM_MAD=dummy", -1)
    await one("datastore.delete", store)
    await one("market.allocate", f'{any_name} MARKET_MAD=one ENDPOINT="https://a/{SECRET}"')
    await one("document.allocate", f'NAME=a BODY="{SECRET}"', 100)
    await one("hook.allocate", f"NAME=h TYPE=api CALL=one.vm.rename COMMAND=/x ARGUMENTS={SECRET}")
    with pytest.raises(pyone.OneException, match=SECRET):
        await one("vm.allocate", f"CPU=1 MEMORY=1 DISK=[IMAGE={SECRET}]", True)
    for table in ("vm_pool", "host_pool", "network_pool"):
        ((body,),) = database.rows(f"SELECT body FROM {table} WHERE oid = 0")
        assert SECRET in body
        port.publisher._applied([RowChange(table, 0, None, {"body": body})])

    received = await messages()
    text = b"".join(map(etree.tostring, received)).decode()
    assert [secret for secret in (SECRET, token, "246801357") if secret in text] == []
    update = next(it for it in received if it.findtext("CALL") == "one.vm.update")
    assert update.xpath("//*[TYPE='IN']/VALUE/text()") == ["****", "0", "READY=YES", "1"]
    objects = {it.findtext("HOOK_OBJECT"): it[-1] for it in received}
    vm, host, network = objects["VM"], objects["HOST"], objects["NET"]
    assert (host.findtext("NAME"), network.findtext("AR_POOL/AR/SIZE")) == ("node", "4")
    expected = {
        "NAME": "web",
        "STATE": "2",
        "PERMISSIONS/OWNER_U": "1",
        "TEMPLATE/MEMORY": "64",
        "TEMPLATE/NIC/NETWORK": "a",
        "USER_TEMPLATE/ROLE_NAME": "db",
        "TEMPLATE/CONTEXT/PASSWORD": WITHHELD,
        "TEMPLATE/GRAPHICS/PASSWD": WITHHELD,
    }
    assert {path: vm.findtext(path) for path in expected} == expected


async def test_a_template_from_an_event_cannot_overwrite_the_real_one(one, messages):
    """FireEdge saves the whole template that it has last seen, to change one attribute."""
    await one("vm.allocate", f"CPU=1 MEMORY=64 ANY={SECRET}", True)
    (message,) = await messages()
    with pytest.raises(pyone.OneException, match="reload the page"):
        await one("vm.update", 0, etree.tostring(message.find(".//USER_TEMPLATE")).decode(), 0)
    assert (await one("vm.info", 0)).USER_TEMPLATE["ANY"] == SECRET
