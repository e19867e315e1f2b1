"""Ranges cover all tables; their digests tell rows apart, and see a moment."""

import subprocess
import sys
import time

import pytest

from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.model.tables.entry import Change, Statement, encode
from oned.raft.types import Configuration, Entry, Index, ServerId
from oned.raft.writes import Write
from oned.storage import digests, tables
from oned.storage.bootstrap import bootstrap_change
from oned.storage.digests import Range
from oned.storage.store import Store


@pytest.fixture
def store(tmp_path):
    found = Store(tmp_path / "one.db")
    change = bootstrap_change(
        oneadmin=("oneadmin", "secret"),
        serveradmin_password="secret",
        zone_endpoint="http://localhost:2633/RPC2",
        server=None,
        now=int(time.time()),
    )
    found.bootstrap(change, zone_uuid="", server_id=ServerId(-1), configuration=Configuration(()))
    yield found
    found.close()


def write(store: Store, sql: str, *parameters: str | int) -> None:
    index, term = store.last()
    data = encode(Change((Statement(sql, parameters),)))
    entry = Entry(Index(index + 1), term, data)
    store.write(Write(None, None, (entry,), entry.index, ()))


def add(store: Store, *names: str) -> None:
    for name in names:
        write(store, "INSERT INTO system_attributes VALUES (?, ?)", name, "text")


def test_one_look_covers_every_row_once(store, monkeypatch):
    monkeypatch.setattr(digests, "RANGE_ROWS", 3)
    add(store, *(f"key-{number}" for number in range(8)))
    for number in range(8):
        row = Reference(f"IMAGE/{number % 2}", number % 3, number)
        write(store, REFERENCES.insert(row).sql, *row)
    seen, which = [], None
    while which is None or not which.is_last:
        with store.read_back() as back:
            which = back.following(which)
            seen += [(which.table, row) for row in back._rows(which)]
    assert len(seen) == len(set(seen))
    expected = sum(store.rows(f"SELECT COUNT(*) FROM {table}")[0][0] for table in tables.REPLICATED)
    assert len(seen) == expected
    with store.read_back() as back:
        assert back.following(which).is_first


def test_a_digest_is_of_the_moment_at_which_it_was_begun(store):
    which = Range("system_attributes")
    with store.read_back() as before:
        add(store, "later")
        with store.read_back() as after:
            assert before.digest(which) != after.digest(which)
        with store.read_back() as again, store.read_back() as once_more:
            assert again.digest(which) == once_more.digest(which)


def test_a_table_that_is_not_known_has_no_digest(store):
    with store.read_back() as back:
        assert back.digest(Range("future_pool")) == ""


def test_a_range_ends_where_it_says(store):
    add(store, "a", "b", "c")
    with store.read_back() as back:
        parts = [Range("system_attributes", None, "a"), Range("system_attributes", "a", None)]
        assert len({back.digest(each) for each in parts}) == 2
        rows = [row[0] for each in parts for row in back._rows(each)]
    assert rows == sorted(rows)


def test_writers_keep_their_locks_when_a_reader_closes(store):
    """Closing a descriptor of the file would release every lock that this process has on it: the
    next process to close the database would take itself for the last, and remove the log.
    """
    with store.read_back() as back:
        back.digest(Range(next(iter(tables.REPLICATED))))
    visit = "import sqlite3, sys; c = sqlite3.connect(sys.argv[1]); c.execute('SELECT 1 FROM acl')"
    subprocess.run([sys.executable, "-c", f"{visit}; c.close()", str(store.path)], check=True)
    assert store.path.with_name("one.db-wal").exists()
