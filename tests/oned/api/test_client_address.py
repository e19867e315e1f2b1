"""Which address a request counts as coming from: directly, or through proxies and followers."""

import xmlrpc.client
from dataclasses import replace

import aiohttp
import pytest

from oned.api.clients import CLIENT_HEADER, PROXIES_MAX, Clients
from oned.api.server import ApiServer
from oned.config.kinds import Networks
from oned.raft.types import Configuration, ServerId
from oned.transactions.vault import Vault
from tests.oned.api.conftest import (  # type: ignore[import-not-found]
    ONEADMIN,
    make_database,
    member,
)

PROXY, STRANGER, CLIENT = "127.0.0.2", "127.0.0.3", "192.0.2.7"
PROXIES = Networks().parse(f"{PROXY}, 10.0.0.0/8 fd00::/8")


@pytest.mark.parametrize(
    ("peer", "header", "expected"),
    [
        (PROXY, "", PROXY),
        (STRANGER, CLIENT, STRANGER),
        (PROXY, CLIENT, CLIENT),
        (PROXY, f"198.51.100.1, {CLIENT}", CLIENT),
        (PROXY, f"10.0.0.1, {CLIENT},10.0.0.2 , fd00::1", CLIENT),
        (PROXY, f"{CLIENT}:4711", CLIENT),
        (PROXY, f"::ffff:{CLIENT}", CLIENT),
        ("fd00::1", "[2001:DB8:0::1]:4711", "2001:db8::1"),
        (PROXY, "fe80::1%any text", "fe80::1"),
        (PROXY, f"{CLIENT}, unknown", PROXY),
        (PROXY, f"{CLIENT}, , 10.0.0.2", "10.0.0.2"),
        (PROXY, CLIENT + ", 10.0.0.2" * (PROXIES_MAX - 1), CLIENT),
        (PROXY, CLIENT + ", 10.0.0.2" * PROXIES_MAX, "10.0.0.2"),
    ],
)
def test_the_header_is_read_from_the_right_as_far_as_proxies_are_trusted(peer, header, expected):
    assert Clients(PROXIES, Vault(())).behind(peer, header) == expected
    assert Clients((), Vault(())).behind(peer, header) == peer


@pytest.mark.parametrize("text", ["proxy.example.org", "10.0.0.0/33", "10.0.0.1 " * 65])
def test_a_list_of_proxies_has_only_addresses_and_prefixes(text):
    with pytest.raises(ValueError, match="up to 64 IP addresses or prefixes"):
        Networks().parse(text)


@pytest.fixture
async def start(config, tmp_path):
    """Starts a server, whose ``seen`` lists the addresses with which sessions were checked."""
    servers = []

    async def start(key="k", leader=None):
        (path := tmp_path / key).write_text(key * 32)
        database = make_database(member(0))
        if leader:
            database.members = Configuration((member(0), member(1, endpoint=url(leader))))
            database.follow(ServerId(1))
            database.state = database.state._replace(term=servers[0][1].term)
        api = ApiServer(database, replace(config, trusted_proxies=PROXIES), keys=[path])
        services, api.seen = api.internals.services, []
        check = services.caller
        services.caller = lambda session, at, **via: (
            api.seen.append(at) or check(session, at, **via)
        )
        await api.start()
        servers.append((api, database))
        return api

    yield start
    for api, database in servers:
        await api.stop()
        database.close()


def url(api, path="/RPC2"):
    return f"http://127.0.0.1:{api.port}{path}"


def client(source):
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(local_addr=(source, 0)))


async def write(http, api, headers):
    body = xmlrpc.client.dumps((ONEADMIN, 0, "A=1", 1), "one.user.update")
    async with http.post(url(api), data=body, headers=headers) as response:
        assert xmlrpc.client.loads(await response.text())[0][0][0]


@pytest.mark.parametrize("more", [{}, {"X-Other": "needs aiohttp"}])
async def test_each_request_of_a_proxys_connection_has_its_own_client(start, more):
    api = await start()
    async with client(PROXY) as http:
        for header in (CLIENT, "192.0.2.8", None):
            api.seen.clear()
            await write(http, api, more | ({"X-Forwarded-For": header} if header else {}))
            assert set(api.seen) == {header or PROXY}
            assert bool(api._simple) != bool(more)


@pytest.mark.parametrize("path", ["/upload", "/backup"])
async def test_the_other_paths_know_the_client_from_repeated_headers(start, path):
    api = await start()
    headers = [("X-Forwarded-For", each) for each in ("198.51.100.1", CLIENT, "10.0.0.1")]
    headers.append(("Authorization", "Basic YTpi"))
    async with client(PROXY) as http, http.get(url(api, path), headers=headers) as response:
        assert response.status == 401
    assert api.seen == [CLIENT]


@pytest.mark.parametrize(
    ("source", "key", "expected"),
    [(PROXY, "k", CLIENT), (STRANGER, "k", STRANGER), (STRANGER, "other", "127.0.0.1")],
)
async def test_a_follower_with_the_zones_key_names_its_client(start, source, key, expected):
    leader = await start()
    follower = await start(key, leader)
    async with client(source) as http:
        await write(http, follower, {"X-Forwarded-For": CLIENT})
    assert set(leader.seen) == {expected}


async def test_a_client_cannot_pose_as_a_follower(start):
    api = await start()
    signature = api.internals.services.clients.vouch("192.0.2.8").split()[1]
    async with client(STRANGER) as http:
        for forged in (CLIENT, f"{CLIENT} {signature}", f"{CLIENT} é", "é"):
            await write(http, api, {CLIENT_HEADER: forged, "X-One-Hops": "1"})
    assert set(api.seen) == {STRANGER}
