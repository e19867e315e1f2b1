"""Who has a certificate of the zone's CA, and is no member, changes nothing at the peers' port."""

import asyncio
import sqlite3
import ssl
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

import aiohttp
import pytest

from lab.processes import free_ports
from oned.cli.server import local_zone as shipped
from oned.model.tables import recognition
from oned.model.tables.entry import Change, Statement
from oned.model.tables.entry import encode as encode_change
from oned.net import pki, tls
from oned.node.transport.codec import Adopt, Hello, encode
from oned.raft.messages import AppendRequest, Entry, VoteRequest
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

ALL_RIGHTS = "INSERT INTO acl VALUES (900, ?, ?, 15, ?)"
"""All users may do all to users and groups."""

HEARD_SECONDS = 5.0

ADOPTED = '"adopted"'
"""A server logs it when its leader has told it who it is, just before its data comes."""


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    zone = LocalZone(tmp_path_factory.mktemp("zone"))
    zone.up()
    yield zone
    zone.down()


def follower(zone: LocalZone) -> dict:
    """The status of one."""
    zone.leader()
    every = [zone.status(server) for server in zone.listed()]
    return next(s for s in every if s and s["state"] == "follower" and s["leader_id"] >= 0)


def forged(victim: dict, sender: int) -> dict[str, object]:
    """Frames that would write, end all elections for ever, or give the victim another identity."""
    term, last, to = victim["term"] + 5, victim["log_index"], victim["server_id"]
    rule = Statement(ALL_RIGHTS, (4 << 32, 0x504_0000_0000, 4 << 32))
    entry = Entry(last + 1, term, encode_change(Change((rule,))))
    return {
        "append": AppendRequest(term, sender, to, last, victim["log_term"], (entry,), last + 1, 1),
        "vote": VoteRequest(2**61, sender, to, 2**61, 2**61, False, True),
        "adoption": Adopt(victim["zone_uuid"], 55, term, sender),
    }


def address_of(victim: dict) -> str:
    """Its ``host:port`` for peers."""
    return next(m["peer_endpoint"] for m in victim["members"] if m["name"] == victim["name"])


async def say(victim: dict, context, hello: Hello, frame: object) -> None:
    """Send both, and wait until the server has closed the connection."""
    async with (
        aiohttp.ClientSession() as http,
        http.ws_connect(f"https://{address_of(victim)}/raft", ssl=context) as peer,
    ):
        await peer.send_bytes(encode(hello))
        await peer.send_bytes(encode(frame))
        message = await peer.receive(timeout=HEARD_SECONDS)
        assert message.type is aiohttp.WSMsgType.CLOSE, "it was greeted"
        assert "not a member" in message.extra


def unharmed(zone: LocalZone, before: dict) -> None:
    """No term has begun, and nothing was written."""
    for server in zone.listed():
        status = zone.status(server)
        if status is None:
            continue  # it was stopped
        assert status["term"] == before["term"]
        rules = zone.client(server).acl.info()
        assert "900" not in [str(rule.ID) for rule in rules.ACL]


async def test_certificate_of_no_member_writes_nothing(zone, tmp_path):
    authority = pki.load_authority(zone.directory / "authority")
    pki.issue_server(authority, "ghost", hosts=["127.0.0.1"], directory=tmp_path)
    victim, context = follower(zone), tls.load_peer(tmp_path, "ghost").client
    for frame in forged(victim, 77).values():
        await say(victim, context, Hello(1, victim["zone_uuid"], 77, "", True), frame)
    unharmed(zone, victim)
    # A snapshot is refused as well, before it is looked at.
    async with aiohttp.ClientSession() as http:
        url = f"https://{address_of(victim)}/snapshot/{'0' * 64}"
        headers = {"term": str(2**61), "leader": "77", "to": "1", "index": "9"}
        async with http.put(url, data=b"x", headers=headers, ssl=context) as answer:
            assert answer.status == 409


async def test_a_members_malformed_frame_ends_its_connection_alone(zone):
    """Text that is no UTF-8 got past the decoder, and ended in a traceback."""
    victim = follower(zone)
    member = next(each["name"] for each in victim["members"] if each["name"] != victim["name"])
    context = tls.load_peer(zone.directory / member / "peers", member).client
    address = f"https://{address_of(victim)}/raft"
    async with aiohttp.ClientSession() as http, http.ws_connect(address, ssl=context) as peer:
        await peer.send_bytes(b"\x00\x81\xa9zone_uuid\xa1\xff")
        while (
            message := await peer.receive(timeout=HEARD_SECONDS)
        ).type is aiohttp.WSMsgType.BINARY:
            pass  # its greeting
    assert message.type is aiohttp.WSMsgType.CLOSE
    assert "a malformed frame" in message.extra
    assert "Traceback" not in (zone.directory / victim["name"] / "oned.log").read_text()
    unharmed(zone, victim)


@contextmanager
def elsewhere(zone: LocalZone, name: str, port: str) -> Iterator[int]:
    """A server that comes back without its data, and does not listen where the zone has it."""
    server = next(each for each in zone.listed() if each["name"] == name)
    configuration = zone.directory / name / "oned.conf"
    text = configuration.read_text()
    (other,) = free_ports(1)
    zone.kill(server)
    for path in (zone.directory / name / "var").glob("one.db*"):
        path.unlink()
    configuration.write_text(text.replace(f'"{port}"', f'"{other}"'))
    managed = shipped.LocalZone(zone.directory)
    assert managed.load()
    try:
        managed.start(name)
        managed.save()
        yield other
    finally:
        zone.kill(next(each for each in zone.listed() if each["name"] == name))
        configuration.write_text(text)
        zone.up()


async def join(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str, port: int
) -> None:
    """Let the other end of this connection talk to ``port`` until one of them has closed it."""

    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        while data := await source.read(1 << 16):
            sink.write(data)
        sink.close()

    writers = [writer]
    try:
        far_reader, far_writer = await asyncio.open_connection(host, port)
        writers.append(far_writer)
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
    except OSError:
        pass
    finally:
        for each in writers:
            each.transport.abort()


async def test_no_snapshot_goes_to_the_certificate_of_the_api(zone, tmp_path):
    """A leader sent a snapshot, with all password hashes, to any peer that presented it."""
    leader, victim = zone.leader(), follower(zone)
    logs = {name: zone.directory / name / "oned.log" for name in (leader["name"], victim["name"])}
    host, _, port = address_of(victim).rpartition(":")
    pki.issue_api(
        pki.load_authority(zone.directory / "authority"), hosts=[host], directory=tmp_path
    )
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "tls.crt", tmp_path / "tls.key")
    heard: list[bytes] = []
    joined: list[asyncio.Task[None]] = []

    async def listen(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        said = b""
        with suppress(ConnectionError):
            said = await reader.read(1 << 16)
        heard.append(said)
        writer.close()

    async def divert(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """The leader talks to the true server until that one waits for its data."""
        waits = logs[victim["name"]].read_text().count(ADOPTED) > adopted_before
        its_port = trap.sockets[0].getsockname()[1] if waits else true_port
        joined.append(asyncio.create_task(join(reader, writer, host, its_port)))

    adopted_before = logs[victim["name"]].read_text().count(ADOPTED)
    with elsewhere(zone, victim["name"], port) as true_port:
        async with (
            await asyncio.start_server(listen, host, 0, ssl=context) as trap,
            await asyncio.start_server(divert, host, int(port)),
        ):
            end = time.monotonic() + 30
            while not heard or "snapshot not installed" not in logs[leader["name"]].read_text():
                assert time.monotonic() < end
                await asyncio.sleep(0.05)
            for each in joined:
                each.cancel()
            await asyncio.wait(joined)
    assert set(heard) == {b""}


def test_only_its_own_user_reads_the_database(zone):
    """Neither what is written now, nor what a former release has left."""
    server = zone.status(zone.leader())
    home = zone.directory / server["name"] / "var"
    exposed = home / "one.db.replaced-1"
    exposed.write_bytes(b"")
    exposed.chmod(0o644)
    (home / "one.db").chmod(0o644)
    zone.kill(next(each for each in zone.listed() if each["name"] == server["name"]))
    zone.up()
    files = [path for path in home.rglob("*") if path.is_file()]
    assert exposed in files
    assert {path.name: oct(path.stat().st_mode & 0o077) for path in files} == {
        path.name: "0o0" for path in files
    }


async def test_removed_server_writes_nothing(zone):
    """Not even with its certificate, its id and all of its data."""
    leader = zone.leader()
    victim = follower(zone)
    removed = next(s for s in zone.listed() if s["name"] not in (leader["name"], victim["name"]))
    home = zone.directory / removed["name"]
    context = tls.load_peer(home / "peers", removed["name"]).client
    disk = zone.status(removed)["disk"]
    zone.kill(removed)
    zone.client(leader).zone.delserver(0, removed["id"])
    # Once the victim has applied the removal.
    last = zone.status(leader)["commit"]
    end = time.monotonic() + HEARD_SECONDS
    while (victim := follower(zone))["applied"] < last:
        assert time.monotonic() < end
    with closing(sqlite3.connect(home / "var" / "one.db")) as database:
        query = "SELECT body FROM system_attributes WHERE name = ?"
        ((body,),) = database.execute(query, (recognition.ATTRIBUTE,))
    keys = tuple(map(bytes.fromhex, body.split()))
    proofs = recognition.prove(keys, sender=removed["name"], receiver=victim["name"])
    hello = Hello(1, victim["zone_uuid"], removed["id"], disk, True, proofs=proofs)
    for frame in forged(victim, removed["id"]).values():
        await say(victim, context, hello, frame)
    unharmed(zone, victim)
