"""The leader's pings, its throttle on replies, and the stream of reports, on a simulated clock."""

import asyncio
from itertools import pairwise
from types import SimpleNamespace

import pytest

from oned.agent.errors import Failed
from oned.agent.network import firewall
from oned.agent.protocol import wire
from oned.agent.protocol.rulesets import CHECK_SECONDS
from oned.agent.serve import SILENCE_SECONDS, Server
from oned.config.cloud import TimeoutSettings
from oned.controller.drivers.dummy import INVENTORY
from oned.controller.drivers.interface import TokenRejected
from oned.controller.drivers.ssh import connection, ping_budget, replies
from proof.sim.clock import Clock
from proof.sim.cloud import system
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.loop import Agenda, Loop


@pytest.fixture
def loop():
    errors = []
    made = Loop(agenda := Agenda(), Clock(), failed=errors.append)

    def run(work, seconds):
        task, end = made.create_task(work), agenda.now + seconds
        while agenda.run_one(end):
            assert not errors
        return task.result()

    yield SimpleNamespace(run=run, time=made.time)
    made.bury()


def connect(written, *timeouts, budget=None):
    """Return a connection, and the output of its agent, which says nothing by itself."""
    process = SimpleNamespace(
        stdin=SimpleNamespace(write=written),
        stdout=asyncio.StreamReader(),
        stderr=asyncio.StreamReader(),
        channel=SimpleNamespace(get_write_buffer_size=lambda: 0, abort=lambda: written(None)),
    )
    process.stdout.feed_data(wire.GREETING)
    return connection.AgentConnection(
        "node", process, None, *timeouts, budget=budget
    ), process.stdout


def serve(lines, budget=None, host=None):
    """Return a connection to a real agent, and the agent's task. ``lines`` gets its replies."""
    requests, host = asyncio.StreamReader(), host or Hypervisor("node", asyncio.get_running_loop())
    leader, output = connect(lambda line: requests.feed_data(line or b""), budget=budget)
    transport = SimpleNamespace(
        write=lambda line: (
            lines.append(line),
            output.feed_data(line.removeprefix(wire.GREETING)),
        ),
        is_closing=lambda: False,
        get_write_buffer_size=lambda: 0,
        close=lambda: None,
    )
    server = Server(requests, transport, lambda: system.SimSystem(host))
    serving = asyncio.create_task(server.serve())
    return leader, serving


def test_connections_share_the_times_of_their_pings_and_end_within_ten_seconds(loop):
    pings, ends = [], []

    async def connect_many():
        for _ in range(100):
            connect(lambda line: (pings if line else ends).append(round(loop.time(), 2)))
            await asyncio.sleep(0.001)

    loop.run(connect_many(), 10)
    assert (len(pings), len(ends)) == (200, 100)
    assert len(set(pings)) <= 8
    assert min(ends) > 8.5


@pytest.mark.parametrize("answers", [False, True])
def test_an_unanswered_ping_is_reported_long_before_the_connection_ends(loop, answers):
    quiet = []

    async def wait():
        made, output = connect(lambda _: answers and output.feed_data(b'{"id":0}\n'))
        start = loop.time()
        made.on_quiet = lambda: quiet.append(loop.time() - start)

    loop.run(wait(), 5)
    assert quiet == ([] if answers else [pytest.approx(3.6, abs=0.06)])


@pytest.mark.parametrize("ssh", [9, 45, 50, 90, 180])
def test_a_ping_that_is_answered_in_time_is_not_reported(loop, ssh):
    quiet = []

    async def wait():
        later = asyncio.get_running_loop().call_later
        made, output = connect(
            lambda _: later(0.5, output.feed_data, b'{"id":0}\n'), TimeoutSettings(ssh=ssh)
        )
        made.on_quiet = lambda: quiet.append(loop.time())

    loop.run(wait(), 60)
    assert not quiet


def budget_of(hosts):
    """Return the budget of a zone in which one more connection makes so many."""
    (budget := ping_budget.PingBudget()).connections = hosts - 1
    return budget


async def listen(leader):
    async for _ in leader.reports(hypervisor="kvm", datastores="/d", interval_seconds=30):
        pass


@pytest.mark.parametrize(("hosts", "seconds"), [(1, 3), (150, 3), (1250, 25), (10_000, 45)])
def test_idle_hosts_share_a_budget_of_pings_and_their_agents_stay(loop, hosts, seconds):
    lines, budget = [], budget_of(hosts)

    async def idle():
        leader, serving = serve(lines, budget)
        await leader.accept({"history": "zone", "term": 1})
        listening = asyncio.create_task(listen(leader))
        await asyncio.sleep(225)
        assert (serving.done(), listening.done()) == (False, False)
        for task in serving, listening:
            task.cancel()
        leader.close()
        leader.close()

    loop.run(idle(), 230)
    assert lines.count(b'{"id":0}\n') == pytest.approx(225 / seconds, abs=2)
    assert budget.connections == hosts - 1
    assert ping_budget.INTERVAL_MAX_SECONDS + 2 * connection.PING_SECONDS < SILENCE_SECONDS


@pytest.mark.parametrize("at", [4, 10, 27])
@pytest.mark.parametrize(("work", "most"), [("order", 9.1), ("no reports", 9.1), ("reports", 31.1)])
def test_only_an_idle_agent_that_hangs_is_noticed_late(loop, work, most, at):
    is_hung = False

    async def hang():
        nonlocal is_hung
        leader, output = connect(
            lambda line: is_hung or output.feed_data(b'{"id":0}\n'), budget=budget_of(1250)
        )
        calls = [listen(leader)] if work != "no reports" else []
        calls = [*map(asyncio.create_task, calls)]
        leader.on_close((closed := asyncio.Event()).set)
        await asyncio.sleep(at)
        is_hung, began = True, loop.time()
        if work == "order":
            calls.append(asyncio.create_task(leader.run({"work": {"action": "boot"}}, print)))
        await closed.wait()
        await asyncio.gather(*calls, return_exceptions=True)
        return loop.time() - began

    assert 5 < loop.run(hang(), 90) < most


def test_a_host_keeps_its_rule_set_loaded_and_says_at_once_when_it_cannot(loop, monkeypatch):
    port = {"bridge": "br0", "groups": [], "macs": [], "ips": []}
    ruleset = {"ports": {"one-1-0": port}, "groups": {}, "networks": {}}
    serials = []

    async def fail(*_):
        raise Failed("nft is gone")

    async def flush():
        leader, serving = serve([], host=(host := Hypervisor("node", asyncio.get_running_loop())))
        await leader.accept({"history": "zone", "term": 1})
        for serial in 7, 6:
            await leader.ask({"query": "enforce", "serial": serial, "ruleset": ruleset})
        reports = leader.reports(hypervisor="kvm", datastores="/d", interval_seconds=600)
        serials.append((await anext(reports)).get("ruleset"))
        for _ in range(2):
            host.ruleset = None
            await asyncio.sleep(CHECK_SECONDS + 1)
            assert host.ruleset == ruleset
        monkeypatch.setattr(firewall, "_load", fail)
        serials.append((await anext(reports)).get("ruleset"))
        serving.cancel()

    loop.run(flush(), 3 * CHECK_SECONDS + 5)
    assert serials == [7, None]


def test_the_end_of_a_connection_is_reported_also_to_a_late_listener(loop):
    reports = []

    async def close():
        agent, _ = connect(lambda _: None)
        agent.on_close(lambda: reports.append("early"))
        await asyncio.sleep(1)
        assert not reports
        agent.close()
        await asyncio.sleep(1)
        agent.on_close(lambda: reports.append("late"))

    loop.run(close(), 3)
    assert reports == ["early", "late"]


def test_a_flood_of_replies_is_throttled_and_a_lone_one_is_not(loop, monkeypatch):
    times, parse = [], replies.parse
    monkeypatch.setattr(replies, "parse", lambda line: times.append(loop.time()) or parse(line))

    async def flood():
        _, output = connect(lambda _: None)
        await asyncio.sleep(1)
        output.feed_data(b'{"id":0}\n' * 100)
        return loop.time()

    assert loop.run(flood(), 2) == pytest.approx(times[0], abs=0.0005)
    assert len(times) == 100
    assert min(later - earlier for earlier, later in pairwise(times)) >= 0.001


def test_an_inventory_is_sent_when_it_changes_and_survives_a_skipped_report(loop, monkeypatch):
    lines, smaller = [], {**INVENTORY, "devices": []}

    async def listen():
        leader, serving = serve(lines)
        await leader.accept({"history": "zone", "term": 1})
        reports = leader.reports(hypervisor="kvm", datastores="/d", interval_seconds=10)
        found = [await anext(reports), await anext(reports)]
        monkeypatch.setattr(system, "INVENTORY", smaller)
        await asyncio.sleep(24)
        found.append(await anext(reports))
        serving.cancel()
        return [report["inventory"] for report in found]

    assert loop.run(listen(), 37) == [INVENTORY, INVENTORY, smaller]
    assert [b'"inventory"' in it for it in lines if b'"report"' in it] == [True, False, True, False]


@pytest.mark.parametrize(
    ("history", "successor"),
    [("a", {"history": "a.b", "endpoint": "http://new/RPC2"}), ("a.b", None), ("c", None)],
)
def test_only_a_replaced_zone_is_told_its_successor(loop, history, successor):
    async def be_rejected():
        leader, serving = serve([])
        await leader.accept({"history": "a.b", "term": 2, "endpoint": "http://new/RPC2"})
        with pytest.raises(TokenRejected) as rejection:
            await leader.accept({"history": history, "term": 1})
        serving.cancel()
        return rejection.value.successor

    assert loop.run(be_rejected(), 5) == successor
