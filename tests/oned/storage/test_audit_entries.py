"""An entry's audit record is applied with its change, or not at all."""

import sqlite3
from contextlib import closing

import pytest

from oned.model.audit.records import INSERT
from oned.model.tables import attributes
from oned.model.tables.entry import Change, encode
from oned.raft.types import Entry, Index, Term
from oned.storage import tables
from oned.storage.applying import Applied, apply_entry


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
        assert writer.execute("SELECT id FROM audit_records").fetchall() == [(1,), (3,)]
        assert writer.execute("SELECT count(*) FROM system_attributes").fetchone() == (3,)
    assert (list(applied.rejected), applied.tables) == ([2], {"system_attributes", "audit_records"})
