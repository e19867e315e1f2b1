"""Drafts, declared tables, and the conflicts between their reads and writes."""

import itertools
import re
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest

import oned
from oned.model.accounts.users import User
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.pools.reference_sets import REFERENCES, Reference, ReferenceSet
from oned.model.tables import rows, table
from oned.model.tables.entry import Statement
from oned.model.tables.levels import LATEST
from oned.model.tables.table import Table, Write
from tests.oned.resources.support.decisions import ONEADMIN, new_call


class Seat(NamedTuple):
    room: int
    number: int
    guest: int
    body: str = ""


@pytest.fixture
def seats(known, monkeypatch):
    monkeypatch.setattr(table, "DECLARED", {})
    declared = Table("seats", Seat, key=2, indexes=(("guest",),))
    known.rows("CREATE TABLE seats (room, number, guest, body, PRIMARY KEY (room, number))")
    known.write(map(declared.insert, [Seat(1, 1, 7), Seat(1, 2, 8), Seat(2, 1, 7)]))
    return declared


def test_a_draft_reads_its_writes_and_keeps_one_change_for_each_row(known, seats):
    with known.draft() as draft:
        for seat in (Seat(1, 2, 9), Seat(1, 2, 7), Seat(2, 1, 7), Seat(3, 3, 7)):
            draft.put(seats, seat)
        draft.delete(seats, 1, 1)
        draft.delete(seats, 3, 3)
        assert draft.get(seats, 1, 1) is None
        assert draft.find(seats, guest=7) == [Seat(1, 2, 7), Seat(2, 1, 7)]
        assert draft.changes() == [
            Write(seats, (1, 2), Seat(1, 2, 8), Seat(1, 2, 7)),
            Write(seats, (1, 1), Seat(1, 1, 7), None),
        ]
    assert seats.find(known) == [Seat(1, 2, 7), Seat(2, 1, 7)]


def tracked(known, read):
    """The result of a read, and the keys that it depends on."""
    keys = set()

    def select(*question):
        answer = known.rows(*question)
        keys.update(rows.read(Statement(*question), answer))
        return answer

    return read(SimpleNamespace(rows=select)), keys


def test_every_write_that_changes_a_result_conflicts_with_its_read(known, seats):
    reads = [
        seats.find,
        lambda reader: seats.get(reader, 1, 3),
        lambda reader: seats.count(reader, 1),
        lambda reader: seats.find(reader, room=1),
        lambda reader: seats.find(reader, guest=7),
        lambda reader: seats.find(reader, guest=7, limit=1),
    ]
    values = [(7, ""), (7, "x"), (8, "x"), (7, "x"), None]
    for room, number, value in itertools.product((1, 2), (1, 2, 3), values):
        before = [tracked(known, read) for read in reads]
        with known.draft() as draft:
            if value:
                draft.put(seats, Seat(room, number, *value))
            else:
                draft.delete(seats, room, number)
        touched = {key for each in draft.call.changes for key in rows.written(each)}
        for read, (result, keys) in zip(reads, before, strict=True):
            assert read(known) == result or keys & touched


def test_rows_of_one_owner_do_not_conflict(known, seats):
    _, keys = tracked(known, lambda reader: seats.get(reader, 1, 1))
    assert keys.isdisjoint(rows.written(seats.insert(Seat(1, 3, 7))))


def test_a_call_that_sets_the_stored_value_still_needs_a_commit(known):
    with known.draft() as draft:
        draft.edit(User, 0)
        draft.edit(User, 1)
    assert [each.sql for each in draft.call.changes] == [
        "UPDATE user_pool SET body = ? WHERE oid = ?"
    ]


def test_a_removed_object_cannot_be_written_back(known):
    with known.draft() as draft:
        draft.remove(draft.edit(User, 1))
        with pytest.raises(Failure, match="Error getting user"):
            draft.edit(User, 1)
    assert User.load(known, 1) is None


def test_nothing_above_the_zones_level_is_written(known, monkeypatch):
    monkeypatch.setattr(table, "DECLARED", {})
    seats = Table("seats", Seat, level=LATEST + 1)
    call = new_call(known, ONEADMIN)
    with pytest.raises(Failure, match="Seating works once all servers"):
        call.require(seats.level, "Seating")
    with pytest.raises(AssertionError, match="no seats yet"):
        Draft(call).put(seats, Seat(1, 1, 7))


def test_unknown_elements_survive_a_write(known):
    unknown = '<NEW kind="a"><ID>1</ID>&lt;é</NEW><NEW/></USER>'
    known.rows("UPDATE user_pool SET body = replace(body, '</USER>', ?)", (unknown,))
    known(ONEADMIN, "one.user.enable", 1, False)
    ((body,),) = known.rows("SELECT body FROM user_pool WHERE oid = 1")
    assert "<ENABLED>0<" in body
    assert body.endswith(unknown)
    assert body.count("<NEW") == 2


def test_decisions_write_only_through_a_draft():
    direct = re.compile(r"call\.(change|new_id)\(")
    sources = Path(oned.__file__).parent.rglob("*.py")
    assert {path.parent.name for path in sources if direct.search(path.read_text())} == {"calls"}


def test_a_nonempty_set_depends_on_one_of_its_members(known):
    def is_used(reader):
        members = ReferenceSet()
        members.bind(reader, "IMAGE/VMS", 0)
        return bool(members)

    writes = [REFERENCES.insert(Reference("IMAGE/VMS", 0, vm)) for vm in range(3)]
    known.write(writes)
    result, keys = tracked(known, is_used)
    assert result
    assert [not keys.isdisjoint(rows.written(each)) for each in writes] == [False, False, True]
