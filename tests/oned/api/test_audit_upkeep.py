"""The audit trail's background work: storing notes, writing the log, and trimming."""

import asyncio
import json
from collections import Counter
from dataclasses import replace

import pytest

from oned.api import auditor
from oned.api.server import ApiServer
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import NotLeader
from oned.config.audit import AuditSettings
from oned.model.access.callers import Caller
from oned.model.audit import describing, rates, records, shares
from oned.model.audit.records import RECORDS, Record
from oned.model.calls.failures import Failure
from oned.model.tables.entry import Change
from oned.raft.types import Term
from oned.transactions import audit
from tests.oned.api.audit_trail import ANN, BOB, Trail, logged, trail  # noqa: F401
from tests.oned.api.two_servers import zone  # noqa: F401

# ruff: noqa: F811  # fixtures

DAY = 86400
READ = describing.action("read")


@pytest.fixture
def config(config):
    return replace(config, audit=AuditSettings(days=30, size_mb=1))


@pytest.fixture
def clock():
    return [0.0]


@pytest.fixture
def sources(clock):
    return replace(SYSTEM, now=lambda: SYSTEM.now() + clock[0])


def user(uid, gid=1):
    return Caller(uid, gid, f"user-{uid}", "", frozenset({gid}), 0)


def fill(database, count, uid, gid, *, age=0, is_note=0):
    """Add records of 1000 bytes."""
    details, first = json.dumps({"call": "x" * 955}), records.last_id(database) + 1
    time = int(SYSTEM.wall()) - age
    rows = [Record(first + it, time, uid, gid, is_note, ",", details) for it in range(count)]
    database.apply(Change(tuple(map(RECORDS.insert, rows))))


def counts(database):
    return Counter((it.caller_id, it.is_note) for it in RECORDS.find(database))


async def trim(trail):
    await trail.auditor.log_changes()
    await trail.auditor.trim()


async def test_a_follower_has_its_notes_stored_once_even_if_an_answer_is_lost(
    zone, logged, monkeypatch
):
    monkeypatch.setattr("oned.api.leader._WAIT_SECONDS", 0.1)
    (leader, database), (follower, _) = [(Trail(api), its) for api, its in zone]
    await follower.call("system.version", who="oneadmin:guess", succeeds=False)
    await follower.call("serveradmin.info")
    assert [it["call"] for it in logged()] == ["login", "one.serveradmin.info"]
    apply = database.apply

    def apply_and_lose_the_answer(change):
        apply(change)
        raise NotLeader("lost")

    database.apply = apply_and_lose_the_answer
    with pytest.raises(Failure):
        await follower.auditor.store_notes()
    database.apply = apply
    await follower.auditor.store_notes()
    await leader.auditor.log_changes()
    assert [it["call"] for it in await leader.read()] == ["login", "one.serveradmin.info"]
    assert logged() == []


async def test_notes_wait_for_a_leader_up_to_a_limit(trail, database, logged, monkeypatch):
    monkeypatch.setattr(audit, "WAITING_MAX", 3)
    database.error = NotLeader("no majority")
    for _ in range(5):
        await trail.call("zone.bodies", "user", 0, 9)
    with pytest.raises(NotLeader):
        await trail.auditor.store_notes()
    assert len(logged()) == 5
    database.error = None
    *stored, rest = await trail.read(after="2")
    assert (len(stored), rest["parameters"]) == (3, {"type": "only in the log", "count": 2})


async def test_a_flood_of_notes_is_counted_and_hides_no_other(trail, clock, logged):
    notes = trail.services.audit
    for _ in range(300):
        notes.note(user(2), READ, error="AUTHORIZATION")
    for uid in range(100, 400):
        notes.note(user(uid, gid=100), READ, error="AUTHORIZATION")
    for number in range(1000):
        notes.login("ann", f"127.0.{number // 250}.{number % 250}", via="api", error="WRONG")
    assert len(logged()) == rates.NOTES_EACH + rates.NOTES_OF_GROUP + rates.NOTES_MAX
    notes.note(user(2), READ)
    notes.note(user(3), READ, error="AUTHORIZATION")
    notes.login("ann", "127.0.0.1", via="console", way="totp")
    assert len(logged()) == 3
    clock[0] += rates.WINDOW_SECONDS
    omitted = [it for it in await trail.read() if it["call"] == "audit.left_out"]
    assert (omitted[0]["uid"], omitted[0]["parameters"]) == (2, {"type": "refusals", "count": 250})
    assert sum(it["parameters"]["count"] for it in omitted) == 250 + 100 + 500
    assert len(omitted) <= rates.SOURCES_MAX + 2


async def test_the_leader_logs_each_change_and_its_successor_repeats_the_last(
    trail, database, config, logged
):
    fill(database, 3, 2, 1, age=-100)
    await trail.auditor.log_changes()
    assert [it["id"] for it in logged()] == [3, 4, 5]
    fill(database, 1, 2, 1, age=-200)
    for expected in ([6], []):
        await trail.auditor.log_changes()
        assert [it["id"] for it in logged()] == expected

    fill(database, 2, 2, 1, age=-201)
    successor = auditor.Auditor(ApiServer(database, config).internals.dispatcher)
    database.state = database.state._replace(serving=False)
    await successor.log_changes()
    assert logged() == []
    database.state = database.state._replace(serving=True, term=Term(2))
    fill(database, 1, 2, 1, age=-900)
    await successor.log_changes()
    assert [it["id"] for it in logged()] == [6, 7, 8, 9]


async def test_a_flood_removes_only_its_own_oldest_records(trail, database):
    fill(database, 100, 2, 1)
    fill(database, 50, 3, 1)
    fill(database, 3000, 3, 1, is_note=1)
    for _ in range(2):
        for uid in range(100, 200):
            fill(database, 25, uid, 100)
        await trim(trail)
        kept = counts(database)
        assert (kept[0, 0], kept[2, 0], kept[3, 0]) == (2, 100, 50)
        assert 800 < kept.total() < 1048
    assert RECORDS.get(database, 3152) is not None
    assert RECORDS.get(database, 153) is None
    before = database.applied
    await trim(trail)
    assert database.applied == before


async def test_records_of_rights_are_dropped_last(trail, database):
    await trail.call("user.addgroup", 2, 0)
    await trail.call("user.update", 2, "NOTE=a", 1)
    await trail.call("acl.addrule", "100000002", "1400000000", "1")
    fill(database, 1500, 0, 0)
    await trim(trail)
    calls = [json.loads(it.details)["call"] for it in RECORDS.find(database)]
    assert [it for it in calls if it.startswith("one.")] == [
        *["one.user.allocate"] * 2,
        *("one.user.addgroup", "one.acl.addrule"),
    ]
    granted = next(it for it in RECORDS.find(database) if "addgroup" in it.details)
    first = records.last_id(database) + 1
    copies = [granted._replace(id=first + number) for number in range(4000)]
    database.apply(Change(tuple(map(RECORDS.insert, copies))))
    await trim(trail)
    assert RECORDS.get(database, granted.id) is None
    assert sum(len(it.details) for it in RECORDS.find(database, limit=None)) < 2**20


async def test_old_records_go_but_no_id_is_used_again(server, database, clock):
    trail = Trail(server)
    fill(database, 2, 2, 1, age=31 * DAY)
    fill(database, 1, 2, 1, age=29 * DAY)
    fill(database, 2, 2, 1, age=31 * DAY)
    await trim(trail)
    assert [it.id for it in RECORDS.find(database)] == [3, 5]
    await trail.call("group.allocate", "shop")
    clock[0] += 3600
    await trim(trail)
    assert [it.id for it in RECORDS.find(database)] == [3, 6]


async def test_calls_at_once_get_ids_of_their_own(trail):
    calls = [trail.call("document.allocate", "NAME=d", 1, who=it) for it in (ANN, BOB) * 10]
    await trail.call("group.allocate", "shop", who=ANN, succeeds=False)
    await asyncio.gather(*calls, trail.auditor.store_notes())
    assert [it["id"] for it in await trail.read()] == [*range(1, 24)]


def test_what_a_share_does_not_need_goes_to_the_others():
    used = {(1, 2, 0): 10, (1, 3, 0): 500, (100, 4, 0): 20, (101, 5, 0): 300, (101, 6, 0): 300}
    assert shares.excess(used, 2000) == {}
    assert shares.excess(used, 420) == {(1, 3, 0): 310, (101, 5, 0): 200, (101, 6, 0): 200}
