"""An entry's audit record is applied with its change, or not at all."""

import sqlite3
from contextlib import closing

import pytest

from oned.model.audit.records import INSERT
from oned.model.tables import attributes
from oned.model.tables.entry import Change, Statement, encode
from oned.raft.types import Entry, Index, Term
from oned.storage import tables
from oned.storage.applying import Applied, apply_entry, insert_records


@pytest.mark.parametrize("rejected", [("a",), ("b", "a")])
def test_a_rejected_change_leaves_no_record(rejected):
    applied = Applied()
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as writer:
        for statement in tables.CREATE:
            writer.execute(statement)
        for number, names in enumerate((("a",), rejected, ("c", "d")), 1):
            change = [attributes.write(it, "text", exists=False) for it in names]
            data = encode(Change((*change, INSERT(number, 0, 0, 0, 0, ",", "{}"))))
            apply_entry(writer, Entry(Index(number), Term(1), data), frozenset(), applied)
        insert_records(writer, applied)
        assert writer.execute("SELECT id FROM audit_records").fetchall() == [(1,), (3,)]
        assert writer.execute("SELECT count(*) FROM system_attributes").fetchone() == (3,)
    assert (list(applied.rejected), applied.tables) == ([2], {"system_attributes", "audit_records"})


def test_a_server_that_catches_up_trims_the_records_of_the_same_write():
    applied = Applied()
    changes = [
        (attributes.write(str(it), "text", exists=False), INSERT(it, 0, 0, 0, 0, ",", "{}"))
        for it in range(1, 101)
    ]
    changes.insert(10, (Statement("DELETE FROM audit_records WHERE id BETWEEN ? AND ?", (1, 9)),))
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as writer:
        for statement in tables.CREATE:
            writer.execute(statement)
        for number, change in enumerate(changes, 1):
            entry = Entry(Index(number), Term(1), encode(Change(change)))
            apply_entry(writer, entry, frozenset(), applied)
        insert_records(writer, applied)
        kept = writer.execute("SELECT id FROM audit_records").fetchall()
    assert kept == [(it,) for it in range(10, 101)]
