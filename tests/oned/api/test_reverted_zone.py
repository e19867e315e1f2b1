"""Which marks prove that a zone has lost entries, and what follows from that."""

import json

import pyone
import pytest

from oned.model import activation
from oned.model.tables import zone_history
from oned.resources.zone.restores import copies, reverts
from oned.resources.zone.restores.future import Future

KEPT, TERM = 40, 5


@pytest.fixture
async def start(server, database, one):
    for host in ("node1", "node2"):
        await one("host.allocate", host, "kvm", "kvm", -1)
    await server.changes.decide(reverts.open_check, KEPT, "account")
    return reverts.read(database)


def token(start, history="{own}", term=TERM - 1, mark=""):
    names = {"own": start.history, "start": start.id}
    stored = {"history": history.format(**names), "term": term, "mark": mark.format(**names)}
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
