"""The decisions of a standby, of a primary that hands over, and of one that was replaced."""

import asyncio
import dataclasses
from types import SimpleNamespace

import pyone
import pytest
from msgspec.structs import replace

from oned.config.archive import ArchiveSettings
from oned.controller import activator
from oned.model import activation, standby
from oned.model.accounts import protection
from oned.model.activation import Phase
from oned.model.audit.records import DECODER, RECORDS, Record
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.standby import Standby
from oned.model.tables import attributes, counters, levels, recognition, zone_history
from oned.model.tables.entry import Change
from oned.resources.zone.restores import copies
from oned.resources.zone.standby.following import Archived, apply_archived
from oned.server.standby import Follower
from oned.transactions.reservations import CHANGE_MAX

START = Standby(history="solo-00000000-00000000", index=1, term=1)


def entries(*changes, after=START):
    return [Archived(at, 1, 0, at, it) for at, it in enumerate(changes, after.index + 1)]


def insert(name, body="text"):
    return (attributes.write(name, body, exists=False),)


@pytest.fixture
def config(config):
    return dataclasses.replace(config, archive=ArchiveSettings("/archive"))


@pytest.fixture
def archive(server):
    """What the server answers about its archive. No host or other server answers."""
    state = {"error": "", "is_behind": False}

    async def ask(_target, query, _uid):
        if query["query"] == standby.ARCHIVE_QUERY:
            return {"outcome": "done", "details": dict(state)}
        return await activator.survey(activator.no_shell, query)

    server.changes.ask = ask
    return state


@pytest.fixture
def apply(server, database):
    """Make the zone a standby, and return a function that applies entries at its position."""
    database.apply(Change((*attributes.put(*START.row()), *copies.marked(database, inactive=True))))
    database.store = SimpleNamespace(path=None)
    follower = Follower(database, server.changes, None)

    def run(*changes):
        position = standby.read(database)
        return follower.apply(position, entries(*changes, after=position))

    return run


async def test_an_entry_that_is_proposed_twice_is_applied_once(apply, server, database):
    batch = entries(insert("A"))
    twice = (server.changes.decide(apply_archived, START, batch) for _ in range(2))
    first, second = await asyncio.gather(*twice, return_exceptions=True)
    assert (first, "no longer at entry 1" in second.text) == (None, True)
    assert standby.read(database) == replace(START, index=2, time_us=2)


async def test_an_entry_that_the_primary_rejected_changes_nothing(apply, database):
    await apply(insert("A", "first"), insert("B") + insert("A", "second"), insert("C"))
    assert [attributes.read(database, it) for it in "ABC"] == ["first", None, "text"]
    assert standby.read(database).index == 4


async def test_it_takes_the_largest_entries(apply, database):
    await apply(insert("A", "x" * 2 * CHANGE_MAX))
    assert len(attributes.read(database, "A")) == 2 * CHANGE_MAX


async def test_it_keeps_its_own_rows(apply, database):
    keys = recognition.read(database)
    await apply(
        recognition.renewed((), "00"),
        attributes.put(*activation.Copy(phase=Phase.ACTIVE).row()),
        attributes.put(*replace(START, is_promoted=True).row()),
        attributes.put(*levels.HELD),
        (counters.raise_to(counters.ZONE_SERVER, 7),),
    )
    assert (recognition.read(database), activation.phase(database)) == (keys, Phase.INACTIVE)
    assert (standby.read(database).index, levels.is_held(database)) == (6, False)
    assert counters.last_oid(database, counters.ZONE_SERVER) == 0


async def test_its_level_rises_with_the_primarys_once_all_servers_support_it(apply, database):
    database.lagging, raised = lambda _level: ("zone-2",), levels.reached(levels.LATEST + 1)
    with pytest.raises(Failure, match="upgrade zone-2"):
        await apply(insert("A"), raised)
    assert (standby.read(database).index, levels.of(database)) == (2, levels.LATEST)
    database.lagging = lambda _level: ()
    await apply(raised)
    assert levels.of(database) == database.members.level == levels.LATEST + 1


async def test_it_refuses_users_and_its_own_server(apply, server, database, one):
    applied = database.applied
    for call in (
        ("group.allocate", "g"),
        ("zone.update", 0, "A=1", 1),
        ("user.passwd", 0, "new-word"),
    ):
        with pytest.raises(pyone.OneException, match="read-only standby"):
            await one(*call)
    with pytest.raises(Failure, match="read-only standby"):
        await server.changes.decide(copies.note_answer, "node1", [])
    assert database.applied == applied


@pytest.mark.parametrize(
    ("option", "has_handover", "state", "said"),
    [
        ((), True, {}, "nothing is lost"),
        ((), False, {}, "'onezone handover 0' on the primary first"),
        ((), True, {"error": "no bucket"}, "shows no handover: no bucket"),
        ((), True, {"is_behind": True}, "still catching up"),
        (("--disaster",), False, {"error": "no bucket"}, "is active"),
        (("--disaster",), False, {"error": "a gap", "is_behind": True}, "lacks: a gap"),
        (("--force",), False, {"error": "a gap", "is_behind": True}, "is active"),
        (("--drill",), True, {}, "is ready to take over"),
        (("--drill",), False, {"error": "a gap"}, "not ready to take over:\n  a gap"),
        (("--drill", "--force"), True, {}, "only one of"),
    ],
)
async def test_promotion(apply, archive, database, typed, *, option, has_handover, state, said):
    if has_handover:
        await apply(insert(standby.HANDOVER, "primary"))
    archive.update(state)
    output = "".join((await typed("onezone", "promote", 0, *option))[1:])
    assert said in output
    is_promoted = said in ("nothing is lost", "is active")
    assert (activation.phase(database) is Phase.ACTIVE) == is_promoted
    assert standby.has_handover(database) == (has_handover and not is_promoted)


@pytest.mark.parametrize("is_protected", [False, True])
@pytest.mark.parametrize("option", [(), ("--disaster",), ("--force",)])
async def test_promotion_without_one_key(apply, archive, database, typed, *, option, is_protected):
    mark = sealing.key_mark(AttributeCipher(b"k" * 32))
    await apply(attributes.put(*mark), insert(standby.HANDOVER, "primary"))
    if is_protected:
        await apply(attributes.put(*protection.ON))
    code, *output = await typed("onezone", "promote", 0, *option)
    is_refused = is_protected and not option
    assert (code != 0) == (activation.phase(database) is Phase.INACTIVE) == is_refused
    assert "lacks the primary's one_key" in "".join(output)
    assert ("tokens, second factors" in "".join(output)) == is_protected


async def test_no_write_follows_a_handover(archive, server, database, one):
    async def write(number):
        await one("group.allocate", f"g{number}")

    groups, apply_now = [], database.apply

    def apply_and_count(change):
        apply_now(change)
        if standby.has_handed_over(database):
            groups.append(len(database.rows("SELECT oid FROM group_pool")))

    database.apply = apply_and_count
    calls = [*map(write, range(4)), one("zone.handover", 0), *map(write, range(4, 8))]
    answers = await asyncio.gather(*calls, return_exceptions=True)
    assert groups == [2 + answers.count(None)]
    archive["is_behind"] = True
    assert await one("zone.handover", 0) == 0
    archive["is_behind"] = False
    assert await one("zone.handover", 0) == 1
    assert activation.may_archive(database)
    await one("zone.activate", 0, False)
    await write(8)


async def test_a_part_of_a_backup_is_never_promoted(apply, archive, database, typed):
    database.apply(Change(attributes.put(*replace(START, index=standby.PARTIAL).row())))
    assert "only a part" in (await typed("onezone", "promote", 0, "--force"))[2]
    assert activation.phase(database) is Phase.INACTIVE


@pytest.mark.parametrize(
    ("primary", "lag", "said"),
    [
        ({"applied": 1, "archive_seconds": 10}, 12, "ready to take over"),
        ({"applied": 2, "archive_seconds": 10}, 0, "has entry 2, and its archive still ends at 1"),
        ({"applied": 2, "archive_seconds": 30}, 25, "ready to take over"),
        ({"applied": 2, "archive_seconds": 30}, 45, "has entry 2"),
        ({"applied": 1, "archive_seconds": 10}, 61, "has not archived for 61 s"),
        ({}, 61, "has not archived for 61 s"),
        (None, 600, "ready to take over"),
    ],
)
async def test_a_drill_fails_if_a_live_primary_no_longer_archives(
    apply, server, database, typed, *, primary, lag, said
):
    history = zone_history.read(database)
    database.apply(Change(attributes.put(*replace(START, history=f"solo-0-{history}.2").row())))

    async def probe(_endpoint):
        return None if primary is None else {"history": history, "has_leader": True, **primary}

    async def ask(_target, query, _uid):
        if query["query"] != standby.ARCHIVE_QUERY:
            return await activator.survey(activator.no_shell, query, probe)
        return {"outcome": "done", "details": {"error": "", "is_behind": False, "lag_seconds": lag}}

    server.changes.ask = ask
    code, *output = await typed("onezone", "promote", 0, "--drill")
    assert (code == 0) == (said == "ready to take over")
    assert said in "".join(output)
    assert f"Its lag is {lag} s" in output[0]


async def test_it_stores_no_audit_record_of_its_own_until_its_promotion(
    apply, archive, database, one
):
    def copied(number):
        return (RECORDS.insert(Record(number, 1, 0, 0, 0, ",", '{"call":"of the primary"}')),)

    await apply(copied(1))
    await one("zone.holdlevel", 0, True)
    await apply(copied(2))
    await one("zone.promote", 0, "force")
    await one("group.allocate", "shop")
    calls = [DECODER.decode(it.details).call for it in RECORDS.find(database)]
    assert calls == [
        *["of the primary"] * 2,
        "zone.restore",
        "one.zone.promote",
        "one.group.allocate",
    ]
