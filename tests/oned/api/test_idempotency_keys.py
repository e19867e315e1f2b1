"""What a key promises: to programs that send one, and to calls that a follower forwards."""

import asyncio
import time
import xmlrpc.client
from dataclasses import replace

import aiohttp
import pytest

from oned.api.server import ApiServer
from oned.api.simple_http import SimpleConnection
from oned.base import constants
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import NotLeader
from oned.model.audit import records
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import levels
from oned.model.tables.entry import Change
from oned.raft.types import NO_SERVER, Configuration, Role, ServerId
from oned.resources.accounts import receipts
from oned.transactions import keyed_calls
from tests.oned.api.conftest import ONEADMIN, Database, member

ALICE = "alice:a-long-secret"


async def post(server, body, key=None):
    url = f"http://127.0.0.1:{server.port}/RPC2"
    headers = {} if key is None else {"Idempotency-Key": key}
    async with aiohttp.ClientSession() as http, http.post(url, data=body, headers=headers) as reply:
        return xmlrpc.client.loads(await reply.read())[0][0]


async def send(server, method, *arguments, key=None, session=ONEADMIN):
    body = xmlrpc.client.dumps((session, *arguments), f"one.{method}")
    return tuple((await post(server, body, key))[:2])


def allocate(server, name="a", **options):
    return send(server, "document.allocate", f"NAME={name}", 7, **options)


def documents(database):
    return [name for (name,) in database.rows("SELECT name FROM document_pool ORDER BY oid")]


@pytest.fixture
def clock():
    return [time.time()]


@pytest.fixture
def sources(clock):
    return replace(SYSTEM, wall=lambda: clock[0])


@pytest.fixture
async def alice(server):
    server.changes.services.vault.use(AttributeCipher("k" * 32))
    assert await send(server, "user.allocate", *ALICE.split(":"), "core", []) == (True, 2)


async def test_a_key_works_with_and_without_quotes_and_at_the_same_time(server, database):
    keys = ("8e03978e-40d5", '"8e03978e-40d5"') * 3
    assert await asyncio.gather(*(allocate(server, key=key) for key in keys)) == [(True, 0)] * 6
    assert documents(database) == ["a"]


async def test_a_write_without_a_key_leaves_no_receipt(server, database):
    await allocate(server)
    assert receipts.RECEIPTS.find(database) == []


async def test_a_receipt_leaves_the_audit_record_last(server, database, monkeypatch):
    """Only there do the servers insert it together with those of other entries."""
    applied, apply = [], database.apply
    monkeypatch.setattr(database, "apply", lambda change: (applied.append(change), apply(change)))
    await allocate(server, key="k")
    assert applied[-1].statements[-1].sql == records.INSERT.sql


async def test_other_arguments_are_refused_but_another_user_has_own_keys(server, database, alice):
    await allocate(server, key="k")
    assert await allocate(server, "b", key="k") == (
        False,
        f"[one.document.allocate] {receipts.REUSED}",
    )
    assert await allocate(server, "b", key="k", session=ALICE) == (True, 1)
    assert documents(database) == ["a", "b"]


@pytest.mark.parametrize("key", ["", '""', '"open', "k" * 256, "schlüssel"])
async def test_a_malformed_key_is_refused(server, database, key):
    with pytest.raises(xmlrpc.client.Fault, match="Idempotency-Key has 1 to 255"):
        await allocate(server, key=key)
    assert documents(database) == []


async def test_each_call_of_a_multicall_has_a_key_of_its_own(server, database):
    call = {"methodName": "one.document.allocate", "params": [ONEADMIN, "NAME=a", 7]}
    body = xmlrpc.client.dumps(([call, call],), "system.multicall")
    assert await post(server, body, '"k"') == await post(server, body, '"k"')
    assert documents(database) == ["a", "a"]
    assert await allocate(server, key="k#0") == (True, 2)
    assert await allocate(server, key="k") == (True, 3)


async def test_a_receipt_holds_no_secret(server, database, alice):
    login = ("user.login", "alice", "", 600, -1)
    is_done, token = await send(server, *login, key="my-key", session=ALICE)
    assert is_done
    assert await send(server, *login, key="my-key", session=ALICE) == (True, token)
    weaker = await send(server, *login, key="my-key", session=f"alice:{token}")
    assert receipts.OTHER_SESSION in weaker[1]
    stored = str(receipts.RECEIPTS.find(database))
    assert (token in stored, "my-key" in stored) == (False, False)


async def test_a_call_that_has_ended_its_own_session_still_gets_its_answer(server, alice):
    change = ("user.passwd", 2, "another-secret")
    for _ in range(2):
        assert await send(server, *change, key="k", session=ALICE) == (True, 2)
    for session, key in (("alice:a-guess", "k"), (ALICE, "other")):
        assert "authenticated" in (await send(server, *change, key=key, session=session))[1]


async def test_a_key_is_refused_until_all_servers_honour_it(server, database):
    database.connection.execute(
        "UPDATE system_attributes SET body = replace(body, ?, '8') WHERE name = ?",
        (str(levels.LATEST), constants.LEVEL),
    )
    database.versions["system_attributes"] += 1
    is_done, text = await allocate(server, key="k")
    assert (is_done, "Idempotency-Key" in text, documents(database)) == (False, True, [])


async def test_receipts_are_bounded_in_number_and_age(server, database, clock, alice, monkeypatch):
    monkeypatch.setattr(receipts, "KEPT", 2)
    monkeypatch.setattr(keyed_calls, "ADDED_MAX", 1)
    monkeypatch.setattr(keyed_calls, "AGE_SECONDS", 0)
    await allocate(server, key="hers", session=ALICE)
    dated = []
    for number in range(5):
        clock[0] += 1
        dated.append(receipts.dated(int(clock[0]), f"{number:016x}"))
        await allocate(server, key=dated[-1])
        await allocate(server, key=f"plain-{number}")

    async def left_after(seconds):
        clock[0] += seconds
        await server.changes.keyed.trim()
        return [receipts.RECEIPTS.count(database, uid) for uid in (0, 2)]

    assert await left_after(receipts.PROTECTED_SECONDS - 10) == [10, 1]
    assert await left_after(10) == [6, 1]
    assert await allocate(server, key=dated[-1]) == (True, 9)
    assert await left_after(receipts.KEPT_SECONDS) == [0, 0]
    assert receipts.TOO_OLD in (await allocate(server, key=dated[-1]))[1]
    assert len(documents(database)) == 11


class Zone:
    """Three servers that share their tables, and of which the first leads."""

    def __init__(self, database, config):
        self.databases = [database, Database(), Database()]
        for other in self.databases[1:]:
            other.close()
            other.connection, other.versions = database.connection, database.versions
        self.servers = [ApiServer(each, config) for each in self.databases]

    def elect(self, leader, *, unaware=()):
        for number, database in enumerate(self.databases):
            if number not in unaware:
                database.follow(ServerId(leader))
                role = Role.LEADER if number == leader else Role.FOLLOWER
                database.state = database.state._replace(
                    server_id=ServerId(number), role=role, serving=leader != NO_SERVER
                )

    def freeze(self, *, commits):
        """Make the leader stall in its next change. The event is set when it has."""
        stalled = asyncio.Event()
        database = self.databases[0]

        def propose(change, **_):
            if commits:
                database.apply(change)
            stalled.set()
            self.change = asyncio.get_running_loop().create_future()
            return self.change

        database.propose = propose
        return stalled


@pytest.fixture
async def zone(database, config, monkeypatch):
    monkeypatch.setattr(constants, "HOLD_SECONDS", 10)
    zone = Zone(database, config)
    for server in zone.servers:
        await server.start()
    endpoints = [f"http://127.0.0.1:{server.port}/RPC2" for server in zone.servers]
    for each in zone.databases:
        each.members = Configuration(tuple(member(n, endpoint=e) for n, e in enumerate(endpoints)))
    zone.elect(0)
    yield zone
    for server in zone.servers:
        await server.stop()


@pytest.mark.parametrize("commits", [False, True])
@pytest.mark.parametrize("successor", [1, 2])
async def test_a_followers_call_outlives_a_frozen_leader(zone, database, commits, successor):
    stalled = zone.freeze(commits=commits)
    waiting = asyncio.create_task(allocate(zone.servers[1]))
    await stalled.wait()
    zone.elect(NO_SERVER, unaware=[0])
    await asyncio.sleep(0.1)
    zone.elect(successor, unaware=[0])
    assert (await waiting, documents(database)) == ((True, 0), ["a"])
    zone.change.set_result(None)


async def test_the_leader_serves_a_forwarded_call_without_aiohttp(zone, database, monkeypatch):
    for server in zone.servers:
        server.changes.services.vault.use(AttributeCipher("k" * 32))
    dispatcher, seen = zone.servers[0].internals.dispatcher, []
    answer = dispatcher.answer
    monkeypatch.setattr(dispatcher, "answer", lambda it: seen.append(it) or answer(it))
    assert await allocate(zone.servers[1]) == (True, 0)
    (envelope,) = seen
    assert isinstance(envelope.connection, SimpleConnection)
    assert (envelope.hops, envelope.term, envelope.is_vouched) == (1, database.term, True)


@pytest.mark.parametrize("key", ["k", receipts.dated(2_000_000_000, "0" * 16)])
@pytest.mark.parametrize("number", [0, 1])
async def test_each_server_names_the_header_that_its_level_refuses(zone, database, key, number):
    """A follower must not leave that to its leader, which may run the former release."""
    database.apply(Change(levels.reached(8)))
    if number:
        await zone.servers[0].stop()
    url = f"http://127.0.0.1:{zone.servers[number].port}/RPC2"
    body = xmlrpc.client.dumps((ONEADMIN, "lab"), "one.group.allocate")
    async with aiohttp.request("POST", url, data=body, headers={receipts.HEADER: key}) as reply:
        assert reply.headers["X-One-Attribute"] == receipts.HEADER


async def test_a_refusal_is_not_final_while_the_lost_attempt_may_still_run(zone, database):
    dispatcher = zone.servers[0].internals.dispatcher
    answer = dispatcher.answer

    async def disconnect(envelope):
        dispatcher.answer = answer
        envelope.connection.transport.abort()
        return b""

    dispatcher.answer = disconnect
    assert "Outcome unknown" in (await send(zone.servers[1], "document.delete", 7))[1]
    assert "Error getting" in (await send(zone.servers[1], "document.delete", 7))[1]


async def test_a_deposed_leader_does_not_refuse(zone, database):
    """Its tables are outdated, and may lack the receipt as well as the document."""

    async def learn_of_successor():
        zone.elect(2)
        await allocate(zone.servers[2])
        raise NotLeader("another server leads")

    database.read_barrier = learn_of_successor
    assert await send(zone.servers[0], "document.delete", 0, key="k") == (True, 0)


async def test_a_held_call_is_dropped_when_its_client_has_given_its_key_up(zone, database):
    zone.elect(NO_SERVER)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(allocate(zone.servers[1], "given-up", key="k"), 0.2)
    waiting = asyncio.create_task(allocate(zone.servers[1]))
    await asyncio.sleep(0.1)
    zone.elect(2)
    await waiting
    await asyncio.sleep(0.1)
    assert documents(database) == ["a"]


async def test_a_call_waits_for_an_election_but_not_for_a_lost_quorum(zone, database, monkeypatch):
    zone.elect(NO_SERVER)
    waiting = asyncio.create_task(allocate(zone.servers[1]))
    await asyncio.sleep(0.7)
    zone.elect(2)
    assert await waiting == (True, 0)

    monkeypatch.setattr(constants, "HOLD_SECONDS", 0.1)
    zone.elect(NO_SERVER)
    assert "no leader found" in (await allocate(zone.servers[1]))[1]
    monkeypatch.setattr(constants, "HOLD_SECONDS", 3600)
    assert "no leader found" in (await allocate(zone.servers[1]))[1]
    assert documents(database) == ["a"]
