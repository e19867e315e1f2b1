"""``system.multicall``, as Python's client sends it."""

import asyncio
import xmlrpc.client

import pytest

from oned.api import bodies
from oned.api.steps import authenticate
from oned.api.xmlrpc import LIMITS, PIECE
from tests.oned.api.conftest import ONEADMIN  # type: ignore[import-not-found]
from tests.oned.api.two_servers import zone

__all__ = ["zone"]  # a fixture

pytestmark = pytest.mark.integration


def call(method, *parameters, session=ONEADMIN):
    return {"methodName": f"one.{method}", "params": [session, *parameters]}


async def send(server, *parameters):
    def request():
        with xmlrpc.client.ServerProxy(f"http://127.0.0.1:{server.port}/RPC2") as proxy:
            return proxy.system.multicall(*parameters)

    return await asyncio.to_thread(request)


def document(name, text=""):
    return call("document.allocate", f'NAME={name}\nTEXT="{text}"', 1)


async def test_calls_run_in_order_and_each_has_its_own_result(server):
    results = await send(
        server,
        [
            document("a", "<é> &\r"),
            call("nothing"),
            call("document.info", 7),
            {"methodName": "system.multicall", "params": [[call("system.version")]]},
            "no struct",
            {"params": [], "methodName": "system.listMethods"},
            call("document.info", 0),
        ],
    )
    [created], unknown, [missing], nested, malformed, [names], [read] = results
    assert created[:2] == [True, 0]
    assert [it["faultCode"] for it in (unknown, nested, malformed)] == [-506, -507, -501]
    assert (missing[0], missing[2]) == (False, 0x400)
    assert "system.multicall" in names
    assert "<é> &" in read[1]
    assert [name for name, *_ in server.calls][:2] == ["system.multicall", "one.document.allocate"]


async def test_each_call_has_its_own_session(server, one):
    await one("user.allocate", "alice", "a-secret", "core", [])
    sessions = (ONEADMIN, "oneadmin:wrong", "alice:a-secret", ONEADMIN)
    results = await send(server, [call("user.info", 0, session=it) for it in sessions])
    assert [answer[2] for [answer] in results] == [0, 0x100, 0x200, 0]


async def test_guesses_count_as_if_they_came_alone(server, monkeypatch):
    monkeypatch.setattr(authenticate, "MAX_WAIT_SECONDS", 0)
    guesses = [call("system.version", session=f"oneadmin:{it}") for it in range(100)]
    *_, [last] = await send(server, guesses)
    assert "oo many" in last[1]


async def test_a_follower_forwards_only_the_writes(zone):
    (_, leader), (follower, tables) = zone
    calls = [document("long", "x" * 2 * PIECE), call("system.version"), call("zone.rename", "x")]
    [created], [version], fault = await send(follower, calls)
    assert (created[0], version[0], fault["faultCode"]) == (True, True, -501)
    assert (leader.applied, tables.applied) == (1, 0)


async def test_long_calls_and_answers(server):
    text = "x" * 2 * PIECE
    assert len(text) > bodies.SMALL
    calls = [
        document("a", text),
        call("document.info", 0),
        call("documentpool.info", -2, -1, -1, 1),
    ]
    _, [read], [listed], [version] = await send(server, [*calls, call("system.version")])
    assert (text in read[1], text in listed[1], version[0]) == (True, True, True)
    with pytest.raises(xmlrpc.client.Fault, match="authenticated"):
        await send(server, [call("system.version", "x" * bodies.SMALL, session="a:b"), calls[1]])


@pytest.mark.parametrize(
    ("parameters", "reason"),
    [
        ([[document("a")] * (LIMITS.calls + 1)], "256 calls at most"),
        (["text"], "one array"),
        ([], "one array"),
    ],
)
async def test_a_wrong_request_runs_nothing(server, database, parameters, reason):
    with pytest.raises(xmlrpc.client.Fault, match=reason):
        await send(server, *parameters)
    assert database.applied == 0


async def test_other_work_runs_between_the_calls(server):
    seen = set()
    sending = asyncio.ensure_future(send(server, [call("system.version")] * 50))
    while not sending.done():
        seen.add(len(server.calls))
        await asyncio.sleep(0)
    assert len(await sending) == 50
    assert seen >= set(range(1, 51))
