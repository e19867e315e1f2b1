"""Which marks prove that a zone has lost entries, and what follows from that."""

import json
from functools import partial
from types import SimpleNamespace

import pyone
import pytest

from oned.agent.protocol.records import Stamp
from oned.controller.drivers.interface import Silent
from oned.controller.witnesses import AskingDriver, Witnesses
from oned.model import activation, comparison
from oned.model.calls.draft import Draft
from oned.model.calls.reason_codes import ReasonCode
from oned.model.tables import zone_history
from oned.model.tables.entry import Change
from oned.resources.zone.restores import baseline, copies, reverts, testimony
from oned.resources.zone.restores.future import Future

KEPT, TERM = 40, 5


@pytest.fixture
async def start(server, database, one):
    for host in ("node1", "node2"):
        await one("host.allocate", host, "kvm", "kvm", -1)
    await server.changes.decide(reverts.open_check, KEPT, "account")
    return reverts.read(database)


def token(start, history="{own}", term=TERM - 1, mark="", retired=""):
    names = {"own": start.history, "start": start.id, "former": start.history.partition(".")[0]}
    stored = {"history": history.format(**names), "term": term, "mark": mark.format(**names)}
    stored["retired"] = retired.format(**names).split()
    return f"Welcome\n{json.dumps(stored)}\nend\n"


@pytest.mark.parametrize(
    ("stored", "is_lost"),
    [
        ({"mark": "{own}:40:"}, False),
        ({"mark": "{own}:41:"}, True),
        ({"mark": "{own}:41:{start}"}, False),
        ({"mark": "0badc0de:41:"}, False),
        ({"mark": "{own}:x:"}, False),
        ({"term": TERM}, False),
        ({"term": TERM + 1}, True),
        ({"term": "text"}, False),
        ({"history": "{own}.0badc0de", "term": 9, "mark": "{own}:41:"}, False),
    ],
)
async def test_what_a_host_proves(server, database, start, stored, is_lost):
    assert start.holds_zone
    await server.changes.decide(reverts.note_hosts, {"node1": token(start, **stored)}, TERM)
    after = reverts.read(database)
    assert (after.holds_zone, after.unasked) == (is_lost, ("node2",))


async def test_a_held_write_is_refused_in_time(server, one, monkeypatch):
    monkeypatch.setattr("oned.transactions.changes.HELD_SECONDS", 0.01)
    server.changes.is_held = True
    with pytest.raises(pyone.OneException, match="Nothing was changed: the zone is checking"):
        await one("group.allocate", "early")
    server.changes.is_held = False
    assert await one("group.allocate", "early") == 100


async def test_a_host_is_heard_only_once(server, database, start):
    for output in ("end\n", token(start, term=99)):
        await server.changes.decide(reverts.note_hosts, {"node1": output}, TERM)
    assert not reverts.read(database).holds_zone


@pytest.mark.parametrize(
    ("mark", "is_lost"),
    [("", False), ("{}:40:", False), ("{}:41:", True), ("{}.0badc0de:1:", True), ("ab:99:", False)],
)
async def test_what_the_slice_proves(server, database, start, mark, is_lost):
    await server.changes.decide(reverts.note_slice, mark.format(start.history))
    assert bool(reverts.read(database).evidence) == is_lost


async def test_evidence_outlasts_a_restart_and_begins_one_history(server, database, one, start):
    early = await one("vm.allocate", "CPU=1 MEMORY=16", True)
    for kept in (KEPT, KEPT + 2):
        await server.changes.decide(reverts.open_check, kept, "another account")
    assert reverts.read(database).kept == KEPT
    for _ in range(2):
        await server.changes.decide(reverts.begin_history, Future())
    assert zone_history.read(database) == f"{start.history}.{zone_history.last_revert(database)}"
    assert zone_history.of_log(database) == start.history
    assert activation.phase(database) is activation.Phase.ASKING
    await server.changes.decide(copies.activate, activation.Copy(), check_only=False, force=True)
    assert await one("vm.allocate", "CPU=1 MEMORY=16", True) == early + 1001


@pytest.fixture
async def moved(server, database, start):
    """The cold start of a solo server whose directory was moved at entry ``KEPT``."""
    stamp = baseline.stamp_of(database, KEPT)
    history = zone_history.rebuilt(database, 1, lambda _size: "1")
    database.apply(Change((history, *copies.marked(database, moved_from=stamp))))
    await server.changes.decide(reverts.open_check, KEPT, "")
    return reverts.read(database)


@pytest.mark.parametrize(
    ("stored", "is_lost"),
    [
        ({"history": "{former}", "mark": "{former}:40:"}, False),
        ({"history": "{former}", "mark": "{former}:41:"}, True),
        ({"history": "{former}.0badc0de"}, True),
        ({"history": "{former}.0badc0de", "retired": "{own}"}, False),
        ({"history": "{own}.0badc0de", "mark": "{former}:41:"}, False),
        ({"history": "0badc0de", "mark": "0badc0de:41:"}, False),
    ],
)
async def test_what_a_host_proves_about_a_move(server, database, moved, stored, is_lost):
    await server.changes.decide(reverts.note_hosts, {"node1": token(moved, **stored)}, TERM)
    assert reverts.read(database).holds_zone == is_lost


@pytest.mark.parametrize(
    ("reason_code", "is_restored"), [("", True), (ReasonCode.TAKEN_OVER, False)]
)
async def test_a_move_is_disproved_by_an_original_but_not_by_a_successor(
    server, database, moved, reason_code, is_restored
):
    await server.changes.decide(copies.note_answer, "node1", ["a sign"], reason_code)
    await server.changes.decide(reverts.begin_history, Future())
    assert (activation.phase(database), activation.moved_from(database)) == ("inactive", None)
    assert (zone_history.read(database) != moved.history) == is_restored
    assert comparison.is_open(database) == is_restored


async def test_records_from_after_a_disproved_move_are_news(server, database, moved):
    before = activation.moved_from(database)
    await server.changes.decide(copies.note_answer, "node1", ["a sign"])
    await server.changes.decide(reverts.begin_history, Future.after(database, KEPT + 5))
    knows = partial(baseline.ROW.get(database).knows, own_history=zone_history.read(database))
    assert (knows(before), knows(before._replace(applied=KEPT + 1))) == (True, False)


def test_records_from_between_a_restore_and_a_move_are_no_news():
    restored = baseline.Baseline(1, Stamp(1, "a", KEPT), {"a": KEPT}, 0, 0)
    assert restored.knows(Stamp(2, "a.b", KEPT + 9), "a.b.c")
    assert not restored.knows(Stamp(2, "a.d", KEPT + 9), "a.b.c")


@pytest.mark.parametrize("is_copy", [False, True])
async def test_one_login_tells_both_facts_before_the_host_is_taken(
    server, database, start, is_copy
):
    events = []
    failures = [Silent("No route to host.")]

    async def shell(_host, script):
        if failures:
            raise failures.pop()
        events.append(script)
        return token(start)

    async def connect(host, _token):
        events.append(host)

    def restore(call):
        with Draft(call) as draft:
            copies.ask_first(draft, "node1")

    if is_copy:
        await server.changes.decide(restore)
    driver = AskingDriver(Witnesses(None, server.changes, shell), SimpleNamespace(connect=connect))
    with pytest.raises(Silent):  # Only this kind lets the host be fenced.
        await driver.connect("node1", {"term": TERM})
    for _ in range(2):
        await driver.connect("node1", {"term": TERM})
    assert events == [testimony.script(watches=is_copy), "node1", "node1"]
    assert reverts.read(database).unasked == ("node2",)
