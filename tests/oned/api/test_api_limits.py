"""What one client may take: connections, memory, the event loop, documents."""

import asyncio
import weakref
import xmlrpc.client
from contextlib import closing
from dataclasses import replace

import pyone
import pytest
from aiohttp import ClientSession

from oned.api import bodies, listings, long_answers
from oned.api.metrics import Metrics
from oned.api.server import ApiServer
from oned.api.steps.request import Envelope
from oned.api.xmlrpc import PIECE, write_success
from oned.base.errors import NotLeader
from oned.config.settings import DocumentQuotaSettings, XmlRpcSettings
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry
from oned.model.tables import attributes
from oned.transactions.budget import Budget
from oned.transactions.fair_scheduling import (
    BATCH_SECONDS,
    ROUND_SECONDS,
    Account,
    Turns,
    Work,
    pause,
)
from oned.transactions.reservations import CHANGE_MAX
from tests.oned.api.conftest import ONEADMIN, Client

TYPE = 200


def encode(session: str, method: str, *parameters: object) -> bytes:
    return xmlrpc.client.dumps((session, *parameters), method).encode()


async def post(port: int, body: bytes) -> tuple[int, bytes]:
    async with ClientSession() as http, http.post(f"http://127.0.0.1:{port}/RPC2", data=body) as r:
        return r.status, await r.read()


@pytest.fixture
async def small(database, config):
    """A server that allows two connections."""
    rejected = []
    limits = replace(XmlRpcSettings(), max_conn=2)
    metrics = Metrics()
    metrics.reject = rejected.append
    api = ApiServer(database, replace(config, xmlrpc=limits), metrics=metrics)
    await api.start()
    api.turned_away = rejected
    yield api
    await api.stop()


async def test_connections_without_a_request_make_way(small):
    idle = [await asyncio.open_connection("127.0.0.1", small.port) for _ in range(5)]
    idle[4][1].write(b"POST /RPC2 HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n<")
    status, _ = await post(small.port, encode(ONEADMIN, "one.zone.info", 0))
    assert status == 200
    assert await idle[0][0].read() == b""
    assert set(small.turned_away) == {"connections_by_address"}
    for _, writer in idle:
        writer.close()


async def test_connections_at_work_do_not_make_way(small, database):
    reading = asyncio.Event()

    async def read_barrier():
        await reading.wait()

    database.read_barrier = read_barrier
    body = encode(ONEADMIN, "one.zone.info", 0)
    under_way = [asyncio.create_task(post(small.port, body)) for _ in range(2)]
    while len(small._listener._by_protocol) < 2 or small._listener._idle:
        await asyncio.sleep(0.01)
    reader, writer = await asyncio.open_connection("127.0.0.1", small.port)
    answer = await reader.read()
    assert answer.startswith(b"HTTP/1.1 503 ")
    assert b"X-One-Not-Run: 1" in answer
    assert b"X-One-Failure: transient" in answer
    writer.close()
    reading.set()
    assert [status for status, _ in await asyncio.gather(*under_way)] == [200, 200]


async def test_the_rest_of_a_long_request_is_read_from_who_may_call_only(server):
    """Sixty clients that kept back the last byte of 8 MiB took 600 MiB, without a login."""
    long = "x" * 300_000
    for session in ("oneadmin:wrong", "", "nobody:x"):
        whole = encode(session, "one.user.update", 0, f'A="{long}"', 0)
        head = b"POST /RPC2 HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % len(whole)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(head + whole[: 2 * bodies.SMALL])
        assert b"couldn't be authenticated" in await reader.readuntil(b"</methodResponse>")
        writer.close()
    status, answer = await post(
        server.port, encode(ONEADMIN, "one.user.update", 0, f'A="{long}"', 0)
    )
    assert (status, b"couldn't" in answer) == (200, False)


async def test_a_list_that_is_longer_than_memory_allows_is_sent_in_pieces(one, server, monkeypatch):
    numbers = [
        await one("document.allocate", f'NAME="n" A="{"<é&" * 50_000}"', TYPE) for _ in "abcd"
    ]
    whole = encode(ONEADMIN, "one.documentpool.info", -2, -1, -1, TYPE)
    page = encode(ONEADMIN, "one.documentpool.info", -2, 1, -3, TYPE)
    for body, expected in ((whole, numbers[::-1]), (page, numbers[2::-1])):
        _, answer = await post(server.port, body)
        (done, text, *_), *_ = xmlrpc.client.loads(answer)[0]
        assert done
        found = pyone.bindings.parseString(text.encode())
        assert [each.ID for each in found.DOCUMENT] == expected
        assert {each.TEMPLATE["A"] for each in found.DOCUMENT} == {"<é&" * 50_000}
    monkeypatch.setattr(listings, "LIST_MAX", 500_000)
    with pytest.raises(pyone.OneInternalException, match="ask for a part of it"):
        await one("documentpool.info", -2, -1, -1, TYPE)
    assert len((await one("documentpool.info", -2, 0, -2, TYPE)).DOCUMENT) == 2


async def test_a_call_that_waits_for_memory_does_not_keep_its_answer(database, config, monkeypatch):
    class Text(str):
        __slots__ = ("__weakref__",)

    made = []

    def long_text(_call):
        made.append(weakref.ref(text := Text("x" * (PIECE + 1))))
        return text

    monkeypatch.setattr(long_answers, "EACH", PIECE)
    registry = Registry()
    registry.read("one.test.long", long_text)
    dispatcher = ApiServer(database, config, registry=registry).internals.dispatcher
    envelope = Envelope(encode(ONEADMIN, "one.test.long"), Work(Account()))
    with closing(await dispatcher.answer(envelope)):
        waiting = asyncio.create_task(dispatcher.answer(envelope))
        await pause()
        assert (waiting.done(), made[1]()) == (False, None)
    with closing(await waiting) as answer:
        assert b"".join(answer.pieces) == write_success("x" * (PIECE + 1))


async def test_documents_have_a_quota(database, config):
    quota = DocumentQuotaSettings(documents=2, size_mb=1)
    api = ApiServer(database, replace(config, document_quota=quota))
    await api.start()
    admin, alice = Client(api.port, ONEADMIN), Client(api.port, "alice:password")
    await admin("user.allocate", "alice", "password", "core")
    half = "x" * 600_000
    first = await alice("document.allocate", f'NAME="a" A="{half}"', TYPE)
    with pytest.raises(pyone.OneAuthorizationException, match="limit of 1 reached for SIZE quota"):
        await alice("document.clone", first, "b")
    second = await alice("document.allocate", 'NAME="b"', TYPE)
    with pytest.raises(pyone.OneAuthorizationException, match="limit of 2 reached for DOCUMENTS"):
        await alice("document.allocate", 'NAME="c"', TYPE)
    with pytest.raises(pyone.OneAuthorizationException, match="SIZE quota"):
        await alice("document.update", second, f'A="{half}"', 0)
    await alice("document.update", first, "A=1", 0)
    await alice("document.update", second, f'A="{half}"', 0)
    for _ in range(3):
        await admin("document.allocate", 'NAME="c"', TYPE)
    await api.stop()


async def test_an_object_does_not_grow_beyond_what_a_frame_between_servers_holds(one):
    number = await one("document.allocate", 'NAME="a"', TYPE)
    part = "x" * (CHANGE_MAX // 2)
    await one("document.update", number, f'A="{part}"', 1)
    with pytest.raises(pyone.OneInternalException, match="a change has 2 MiB at most"):
        await one("document.update", number, f'B="{part}"', 1)
    with pytest.raises(pyone.OneInternalException, match="A user has 256 KiB at most"):
        await one("user.update", 0, f'B="{part}"', 1)


@pytest.mark.parametrize("is_transfer", [False, True])
async def test_a_call_that_cost_a_leader_its_leadership_is_not_forwarded(
    database, config, is_transfer
):
    database.can_hand_over = is_transfer

    def work(call: Call) -> int:
        clock = api._turns._clock
        api._turns._clock = lambda: clock() + 10
        call.change(attributes.write("a", "b", exists=False))
        return 0

    registry = Registry()
    registry.write("one.heavy", work)
    api = ApiServer(database, config, registry=registry)
    database.error = NotLeader("another term")
    await api.start()
    _, answer = await post(api.port, encode(ONEADMIN, "one.heavy"))
    assert (b"not forwarded to the next leader" in answer) is not is_transfer
    await api.stop()


async def test_whoever_has_used_little_comes_first():
    """Greedy calls keep a modest one, and the loop, for a turn each at most."""
    now = 0.0
    turns = Turns(clock=lambda: now)
    order = []

    async def call(name: str, seconds: float) -> None:
        nonlocal now
        for _ in range(3):
            now += seconds
            order.append(name)
            await pause()

    greedy = [turns.run(Work(turns.account("greedy")), call("greedy", 0.02)) for _ in range(20)]
    tasks = [asyncio.ensure_future(wrap(each)) for each in greedy]
    await asyncio.sleep(0)
    assert order == ["greedy"]
    tasks.append(asyncio.ensure_future(wrap(turns.run(Work(turns.account("m")), call("m", 0.001)))))
    await asyncio.gather(*tasks)
    assert order.index("m") <= 3
    assert max(i for i, name in enumerate(order) if name == "m") < 12
    assert len(order) == 63


@pytest.mark.parametrize("is_authenticated", [True, False])
async def test_greedy_callers_rest_while_a_modest_user_waits_for_a_commit(is_authenticated):
    now = 0.0
    turns = Turns(clock=lambda: now)
    rounds = 6
    taken = []

    async def greedy() -> None:
        nonlocal now
        now += 0.02
        taken.append(now)

    async def write() -> int:
        await asyncio.create_task(commit())
        return len(taken)

    async def commit() -> None:
        for _ in range(rounds):
            await asyncio.sleep(0)

    modest = Work(turns.account("modest"), is_authenticated=is_authenticated)
    calls = [turns.run(Work(turns.account("greedy")), greedy()) for _ in range(20)]
    overtaken, *_ = await asyncio.gather(*map(wrap, [turns.run(modest, write()), *calls]))
    # A client without a login must not be able to slow others down so cheaply.
    assert (overtaken < rounds) == is_authenticated
    assert len(taken) == len(calls)


@pytest.mark.parametrize("seconds", [0.001, 0.015])
async def test_a_round_is_filled_and_not_overrun_when_long_turns_follow_short_ones(seconds):
    now = 0.0
    turns = Turns(clock=lambda: now)

    async def call() -> None:
        nonlocal now
        now += 0.0001
        await pause()
        now += seconds

    calls = [turns.run(Work(turns.account("greedy")), call()) for _ in range(200)]
    done = asyncio.gather(*map(wrap, calls))
    longest = 0.0
    while not done.done():
        started = now
        await asyncio.sleep(0)
        longest = max(longest, now - started)
    assert BATCH_SECONDS - seconds <= longest <= BATCH_SECONDS + ROUND_SECONDS + 2 * seconds


async def test_a_lone_user_gets_long_rounds_until_another_one_calls():
    now = 0.0
    turns = Turns(clock=lambda: now)

    async def call() -> None:
        nonlocal now
        now += 0.001

    async def first_round(*users: str) -> float:
        started = now
        works = [Work(turns.account(user), is_authenticated=True) for user in users]
        done = asyncio.gather(*[wrap(turns.run(work, call())) for work in works])
        await asyncio.sleep(0)
        seconds = now - started
        await done
        return seconds

    await first_round("a")
    now += 1
    assert await first_round(*"a" * 30) == pytest.approx(BATCH_SECONDS, abs=0.0011)
    assert await first_round("b", *"a" * 30) <= ROUND_SECONDS + 0.001


async def wrap(call):
    return await call


async def test_a_cancelled_call_hears_of_it_while_it_waits_for_its_turn():
    turns = Turns(clock=iter(range(10**6)).__next__)
    begun, ended = [], []

    async def call():
        begun.append(True)
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            ended.append(True)
            raise

    tasks = [
        asyncio.ensure_future(wrap(turns.run(Work(turns.account(0)), call()))) for _ in range(3)
    ]
    while len(begun) < len(tasks):
        await asyncio.sleep(0)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    assert all(task.cancelled() for task in tasks)
    assert ended == [True] * 3


async def test_a_budget_is_kept_in_all_and_by_caller():
    budget = Budget(10, 6)
    await budget.take("a", 5)
    assert not budget.try_take("a", 2)
    waiting = [
        asyncio.ensure_future(budget.take(*each)) for each in (("a", 4), ("b", 99), ("c", 5))
    ]
    await asyncio.sleep(0)
    assert [each.done() for each in waiting] == [False, False, True]
    waiting[0].cancel()
    await asyncio.sleep(0)
    budget.give("a", 5)
    budget.give("c", 5)
    await waiting[1]
    assert budget.try_take("a", 4)
    assert not budget.try_take("d", 1)
