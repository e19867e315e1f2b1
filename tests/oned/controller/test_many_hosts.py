"""A new leader's loops with many hosts, on a simulated clock. Their decisions run on ``Known``."""

import asyncio
from contextlib import closing
from itertools import pairwise
from types import SimpleNamespace

import pytest

from oned.base.errors import Busy
from oned.controller import links, pace
from oned.controller.batcher import Batcher
from oned.controller.drivers import dummy
from oned.controller.firewalls import Firewalls
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.orders import SSH
from oned.resources.hosts import findings, inventory, reports
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing import phases
from oned.resources.secgroups import enforcement
from tests.oned.controller.simulated_leader import HOSTS, Leader, target
from tests.oned.resources.support.decisions import ONEADMIN, Known
from tests.oned.resources.support.life_cycle import REPORT


@pytest.fixture
def leader():
    with closing(Known()) as known:
        yield (made := Leader(known))
        made.loop.bury()


@pytest.mark.parametrize(
    ("driver", "seconds"), [("kvm", links.BACKGROUND_SECONDS), ("dummy", links.DUMMY_SECONDS)]
)
def test_logins_for_monitoring_are_spread_evenly(leader, driver, seconds):
    leader.add_hosts(driver)
    leader.monitor()
    leader.wait(5)
    hosts, times = zip(*leader.logins, strict=True)
    gaps = [later - earlier for earlier, later in pairwise(times)]
    expected = [0] * (pace.BURST - 1) + [seconds] * (HOSTS - pace.BURST)
    assert hosts == tuple(range(HOSTS))
    assert gaps == pytest.approx(expected, abs=0.001)


def test_an_inventory_is_compared_again_only_if_it_has_changed(leader, monkeypatch):
    def compared_within(seconds):
        leader.decisions.clear()
        leader.wait(seconds)
        return sum(it is inventory.record for it, _, _ in leader.decisions)

    leader.add_hosts()
    leader.monitor()
    assert [compared_within(15), compared_within(30)] == [HOSTS, 0]
    monkeypatch.setattr(dummy, "INVENTORY", {**dummy.INVENTORY, "devices": []})
    assert compared_within(30) == HOSTS


def recorded_in_an_interval(leader):
    leader.decisions.clear()
    leader.wait(30)
    return [given[0] for it, given, _ in leader.decisions if it is reports.record]


def test_a_report_is_decided_again_only_if_a_row_that_it_rests_on_has_changed(leader):
    leader.add_hosts("dummy")
    watcher = leader.monitor()
    leader.wait(15)
    assert recorded_in_an_interval(leader) == []
    leader.known(ONEADMIN, "one.host.update", 7, TemplateArgument.parse("A=1"), 0)
    leader.loop.call_soon(watcher.follow_host, 7, Host.load(leader.known, 7))
    assert recorded_in_an_interval(leader) == [7]
    assert Host.load(leader.known, 7).template.get("ARCH") == "x86_64"
    leader.versions.update(reports.SOURCES)
    assert recorded_in_an_interval(leader) == []
    leader.known.decide(findings.record, 8, findings.Findings(lines=("no nft",)), [])
    leader.versions[findings.FINDINGS.name] += 1
    assert recorded_in_an_interval(leader) == [8]
    leader.known(ONEADMIN, "one.cluster.update", 0, TemplateArgument.parse("RESERVED_CPU=1"), 0)
    leader.versions["cluster_pool"] += 1
    assert len(recorded_in_an_interval(leader)) == HOSTS


def test_a_report_whose_entry_was_refused_is_decided_again(leader, monkeypatch):
    def refuse(_statements):
        raise Busy("the queue is full")

    leader.add_hosts("dummy")
    leader.monitor()
    leader.wait(15)
    monkeypatch.setattr(dummy, "_CPU", 1600)
    with monkeypatch.context() as patch:
        patch.setattr(leader.known, "write", refuse)
        leader.wait(20)
    assert Host.load(leader.known, 0).share["TOTAL_CPU"] == 800
    leader.wait(30)
    assert Host.load(leader.known, 0).share["TOTAL_CPU"] == 1600


@pytest.mark.parametrize(
    "change",
    [
        *({"total_cpu": 1}, {"total_memory_kb": 1}, {"attributes": {"ARCH": "aarch64"}}),
        *({"domains": {"one-9": "id"}}, {"directories": ["0/9"]}),
        *({"warnings": ["w"]}, {"problems": ["p"]}, {"used_cpu": 1, "used_memory_kb": 1}),
        *({"space": {**REPORT["space"], "free_mb": REPORT["space"]["free_mb"] + 1}},),
        *({"space": {**REPORT["space"], "free_mb": 1}},),
    ],
)
def test_the_essence_of_a_report_differs_exactly_if_the_host_would(leader, change):
    leader.known(ONEADMIN, "one.host.allocate", "node0", "kvm", "kvm", -1)
    leader.known.decide(reports.record, 0, REPORT)
    host = Host.load(leader.known, 0)
    leader.known.decide(reports.record, 0, REPORT | change)
    is_same = reports.essence(host, REPORT | change) == reports.essence(host, REPORT)
    assert is_same == (Host.load(leader.known, 0) == host)


def test_a_host_that_is_needed_leaves_the_queue_and_gets_one_login(leader):
    leader.add_hosts()
    leader.monitor()
    leader.wait(0.1)
    leader.use(HOSTS - 1)
    leader.use(HOSTS - 1)
    leader.wait(0.001)
    assert leader.logins[-1][0] == HOSTS - 1
    leader.wait(5)
    assert sorted(oid for oid, _ in leader.logins) == list(range(HOSTS))
    assert leader.known.observed.hosts.keys() == set(range(HOSTS))


def test_the_queue_waits_for_as_many_turns_as_urgent_logins_have_taken(leader):
    leader.add_hosts()
    leader.monitor()
    for oid in range(HOSTS // 2, HOSTS):
        leader.use(oid)
    leader.wait((HOSTS // 2 - pace.BURST) * links.BACKGROUND_SECONDS)
    assert HOSTS // 2 <= len(leader.logins) <= HOSTS // 2 + pace.BURST + 1
    leader.wait((HOSTS // 2 + 1) * links.BACKGROUND_SECONDS)
    assert len(leader.logins) == HOSTS


def test_a_second_attempt_does_not_queue(leader):
    leader.add_hosts()
    leader.down = {0}
    leader.monitor()
    leader.wait(links.RECONNECT_SECONDS[0] + 0.01)
    assert [oid for oid, _ in leader.logins].count(0) == 2
    assert len(leader.logins) < HOSTS / 2


@pytest.mark.parametrize(("down", "is_fenced"), [(range(HOSTS * 3 // 4), False), ([0], True)])
def test_hosts_in_the_queue_may_be_part_of_an_outage(leader, monkeypatch, down, is_fenced):
    """The queue outlasts HA_FENCE_DELAY here, as it does with a thousand hosts."""
    monkeypatch.setitem(leader.links._queues, SSH, pace.Pace(0.5))
    leader.add_hosts()
    leader.down = set(down)
    leader.monitor()
    leader.wait(HOSTS * 0.5)
    assert any(it is phases.advance for it, _, _ in leader.decisions) == is_fenced


def test_an_order_gets_its_rules_first_while_other_rule_sets_queue(leader, monkeypatch):
    monkeypatch.setattr(enforcement, "hosts", lambda _reader: list(range(HOSTS)))
    leader.add_hosts()
    firewalls, asked = Firewalls(leader, leader.links, leader.tasks), []

    async def ask(query):
        asked.append(query["query"])
        return {"outcome": "done"}

    leader.loop.create_task(firewalls.precede_order(7, SimpleNamespace(ask=ask), again=False))
    leader.wait(1)
    assert (asked, leader.logins) == (["enforce"], [])
    leader.loop.create_task(firewalls.load())
    leader.wait(0.01)
    assert len(leader.logins) == pace.BURST
    leader.wait(5)
    assert len(leader.logins) == HOSTS


def test_an_order_does_not_wait_for_the_builds_of_other_hosts(leader, monkeypatch):
    built, build = [], enforcement.build

    def counted(call, host_id, *others):
        yield 0
        built.append(host_id)
        return (yield from build(call, host_id, *others))

    async def order_amid_the_builds():
        while not built:
            await asyncio.sleep(0)
        async with leader.links.to(target(HOSTS - 1)) as connection:
            await firewalls.precede_order(HOSTS - 1, connection, again=False)

    monkeypatch.setattr(enforcement, "hosts", lambda _reader: list(range(HOSTS)))
    monkeypatch.setattr(enforcement, "build", counted)
    leader.add_hosts()
    for oid in range(HOSTS):
        leader.use(oid)
    leader.wait(1)
    firewalls = Firewalls(leader, leader.links, leader.tasks)
    for oid in range(HOSTS):  # as after a change to a group that all hosts use
        leader.loop.call_soon(firewalls._outdate, oid)
    leader.loop.create_task(order_amid_the_builds())
    leader.wait(1)
    assert sorted(built) == list(range(HOSTS))
    assert built.index(HOSTS - 1) < 5


def test_a_rule_set_is_sent_again_only_if_the_report_does_not_name_it(leader, monkeypatch):
    sent = []

    def build(*_):
        yield 0
        return enforcement.Wanted({"ports": {"one-1-0": {}}, "groups": {}, "networks": {}}, {}, [])

    async def ask(_connection, query):
        sent.append(query["serial"])
        return {"outcome": "done"}

    def sent_in_a_minute(**report):
        leader.known.observed.hosts[0] = 0, REPORT | report
        sent.clear()
        leader.wait(60)
        return len(sent)

    monkeypatch.setattr(enforcement, "hosts", lambda _reader: [0])
    monkeypatch.setattr(enforcement, "build", build)
    monkeypatch.setattr(dummy.DummyConnection, "ask", ask)
    leader.add_hosts()
    firewalls = Firewalls(leader, leader.links, leader.tasks)
    leader.loop.create_task(firewalls.load())
    leader.wait(5)
    (serial,) = sent
    assert sent_in_a_minute(ruleset=serial) == 0
    for report in REPORT | {"ruleset": serial}, REPORT:
        leader.loop.call_soon(firewalls.follow_report, 0, report)
        leader.wait(1)
    assert sent == [serial]
    assert sent_in_a_minute(ruleset=serial + 1) == sent_in_a_minute() == 2


@pytest.mark.parametrize(
    ("count", "expected", "entries"),
    [(1, 1, [(1, 0)]), (1, 5, [(1, 0.05)]), (3, 3, [(3, 0.02)]), (5, 9, [(4, 0.03), (1, 0.09)])],
)
def test_a_batch_waits_only_while_it_has_room_and_expects_more(leader, count, expected, entries):
    committed = []

    def store(_call, items):
        committed.append((len(items), round(leader.agenda.now, 3)))

    batcher = Batcher(leader, leader.tasks, store, most=4, seconds=0.05)
    for number in range(count):
        commit = batcher.commit([number], expected=expected)
        leader.loop.call_later(0.01 * number, leader.loop.create_task, commit)
    leader.wait(1)
    assert committed == entries
