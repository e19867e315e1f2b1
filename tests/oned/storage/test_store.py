"""The database of one server, on a real SQLite file."""

import gzip
import os
import shutil
import sqlite3

import pytest

from oned.base.errors import NewerRelease, StorageError
from oned.model.tables.entry import Change, Statement, decode, encode
from oned.raft.types import Configuration, Entry, HardState, Index, Member, ServerId, Term
from oned.raft.writes import Write
from oned.storage import export
from oned.storage.store import PURGE_BYTES, Store

MEMBER = Member(ServerId(0), "server-0", "http://a:2633/RPC2", "a:2635", "disk", voter=True)
INSERT = "INSERT INTO system_attributes (name, body) VALUES (?, ?)"


def entry(index: int, *names: str, term: int = 1, sql: str = INSERT) -> Entry:
    change = Change(tuple(Statement(sql, (name, "x")) for name in names))
    return Entry(Index(index), Term(term), encode(change) if names else b"")


def write(*entries: Entry, apply_to: int, truncate_from: int | None = None) -> Write:
    cut = None if truncate_from is None else Index(truncate_from)
    return Write(None, cut, entries, Index(apply_to), ())


def names(store: Store) -> list[str]:
    return [str(r[0]) for r in store.rows("SELECT name FROM system_attributes ORDER BY name")]


@pytest.fixture
def store(tmp_path):
    made = Store(tmp_path / "one.db")
    made.bootstrap(
        Change(), zone_uuid="zone", server_id=ServerId(0), configuration=Configuration((MEMBER,))
    )
    yield made
    made.close()


def test_what_is_committed_is_applied_with_the_applied_index(store):
    store.write(write(entry(2, "a"), entry(3, "b"), apply_to=2))
    assert names(store) == ["a"]
    assert store.state.applied == 2
    store.write(write(apply_to=3))
    assert names(store) == ["a", "b"]


def test_reopened_store_goes_on_where_it_was(store, tmp_path):
    configuration = Configuration((MEMBER,))
    change = Entry(Index(3), Term(2), b"", configuration)
    store.write(Write(HardState(Term(2), ServerId(0)), None, (entry(2, "a"), change), Index(2), ()))
    store.close()
    again = Store(tmp_path / "one.db")
    assert again.state.hard_state == HardState(Term(2), ServerId(0))
    assert again.last() == (3, 2)
    assert again.configurations()[-1] == (3, configuration)
    again.write(write(apply_to=3))
    assert again.state.applied == 3
    again.close()


def test_second_daemon_on_the_same_database_is_refused(store, tmp_path):
    with pytest.raises(StorageError, match="another oned"):
        Store(tmp_path / "one.db")


def test_entry_that_the_tables_refuse_leaves_nothing_and_the_next_goes_on(store):
    applied = store.write(write(entry(2, "a"), entry(3, "b", "a"), entry(4, "c"), apply_to=4))
    assert names(store) == ["a", "c"]
    assert list(applied.rejected) == [3]


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO nowhere (name, body) VALUES (?, ?)",
        "INSERT INTO raft_state (name, value) VALUES (?, ?)",
        "UPDATE logdb SET sqlcmd=? WHERE members=?",
        "SELECT ?, ?",
    ],
)
def test_statement_that_writes_no_replicated_table_stops_the_server(store, sql):
    with pytest.raises(NewerRelease):
        store.write(write(entry(2, "a"), entry(3, "b", sql=sql), apply_to=3))
    assert names(store) == []
    assert store.state.applied == 1


def test_truncated_entries_are_not_applied(store):
    store.write(write(entry(2, "old"), entry(3, "older"), apply_to=1))
    store.write(write(entry(2, "new", term=2), apply_to=2, truncate_from=2))
    assert names(store) == ["new"]
    assert store.last() == (2, 2)


def test_purge_keeps_what_retention_says_and_the_configuration(store):
    store.write(write(*[entry(i, f"n{i}") for i in range(2, 22)], apply_to=21))
    assert store.purge(retention=5, limit=10) == 11
    assert store.purge(retention=5, limit=10) == 16
    assert not store.has_records_beyond(5)
    assert store.purge(retention=5, limit=10) is None
    assert store.configurations() == [(16, Configuration((MEMBER,)))]
    with pytest.raises(StorageError):
        store.entries(Index(16), Index(20), 1 << 20)


def test_entries_are_bounded_in_bytes_but_never_empty(store):
    store.write(write(*[entry(i, "n" * 100 + str(i)) for i in range(2, 12)], apply_to=1))
    assert len(store.entries(Index(2), Index(11), 1)) == 1
    assert len(store.entries(Index(2), Index(11), 400)) == 2


def test_snapshot_carries_tables_and_place_in_the_log(store, tmp_path):
    store.write(write(entry(2, "a"), entry(3, "not committed"), apply_to=2))
    header = export.write(store.path, tmp_path / "snapshot.gz").header
    assert (header.index, header.term, header.zone_uuid) == (2, 1, "zone")
    other = Store(tmp_path / "other.db")
    other.install(tmp_path / "snapshot.gz")
    assert names(other) == ["a"]
    assert other.state.initialised
    assert (other.last(), other.state.applied) == ((2, 1), 2)
    assert other.configurations() == [(2, Configuration((MEMBER,)))]
    other.close()


def test_entries_behind_a_snapshot_that_agrees_are_kept(store, tmp_path):
    store.write(write(entry(2, "a"), apply_to=2))
    export.write(store.path, tmp_path / "snapshot.gz")
    store.write(write(entry(3, "acknowledged"), apply_to=2))
    store.install(tmp_path / "snapshot.gz")
    assert store.last() == (3, 1)
    store.write(write(apply_to=3))
    assert names(store) == ["a", "acknowledged"]


def test_entries_behind_a_snapshot_that_comes_twice_are_kept(store, tmp_path):
    """The log is compacted to its end by the first time: that is no reason not to agree."""
    store.write(write(entry(2, "a"), apply_to=2))
    export.write(store.path, tmp_path / "snapshot.gz")
    store.install(tmp_path / "snapshot.gz")
    store.write(write(entry(3, "acknowledged"), apply_to=2))
    store.install(tmp_path / "snapshot.gz")
    assert store.last() == (3, 1)
    store.write(write(apply_to=3))
    assert names(store) == ["a", "acknowledged"]


def test_snapshot_older_than_the_tables_is_refused(store, tmp_path):
    store.write(write(entry(2, "a"), apply_to=2))
    export.write(store.path, tmp_path / "snapshot.gz")
    store.write(write(entry(3, "b"), apply_to=3))
    with pytest.raises(StorageError, match="applied here already"):
        store.install(tmp_path / "snapshot.gz")
    assert names(store) == ["a", "b"]


@pytest.mark.parametrize("damage", ["cut", "flip", "other zone", "not one"])
def test_damaged_or_foreign_snapshot_changes_nothing(store, tmp_path, damage):
    path = tmp_path / "snapshot.gz"
    store.write(write(entry(2, "a"), apply_to=2))
    export.write(store.path, path)
    data = path.read_bytes()
    match damage:
        case "cut":
            path.write_bytes(data[: len(data) // 2])
        case "flip":
            middle = len(data) // 2
            path.write_bytes(data[:middle] + bytes([data[middle] ^ 255]) + data[middle + 1 :])
        case "other zone":
            path.write_bytes(gzip.compress(gzip.decompress(data).replace(b'"zone"', b'"else"', 1)))
        case _:
            path.write_bytes(b"nothing of the kind")
    with pytest.raises(StorageError):
        store.install(path)
    assert names(store) == ["a"]


def test_adoption_never_forgets_a_newer_term(store):
    store.write(Write(HardState(Term(7), ServerId(2)), None, (), Index(1), ()))
    old = HardState(Term(3), ServerId(0))
    store.adopt(zone_uuid="zone", server_id=ServerId(9), hard_state=old)
    assert store.state.hard_state == HardState(Term(7), ServerId(2))
    assert store.state.server_id == 9


def test_change_reads_back_from_the_log_as_it_was():
    change = Change((Statement(INSERT, ("ü\n'\"", None)), Statement("DELETE FROM acl", (1 << 60,))))
    assert decode(encode(change)) == change


@pytest.mark.parametrize("data", [b"", b"{}", b"[1]", b"\xff"])
def test_what_is_no_change_is_refused(data):
    with pytest.raises(ValueError, match="change"):
        decode(data)


@pytest.mark.parametrize("data", [b"[2,[]]", b'[2,{"statements":[]}]'])
def test_a_change_of_a_newer_format_names_the_remedy(data):
    with pytest.raises(NewerRelease, match="start this server with the newer release"):
        decode(data)


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO future_pool (name, body) VALUES (?, ?)",
        "INSERT INTO system_attributes (name, colour) VALUES (?, ?)",
    ],
)
def test_an_entry_for_newer_tables_changes_nothing(store, sql):
    with pytest.raises(NewerRelease):
        store.write(write(entry(2, "a"), entry(3, "b", sql=sql), apply_to=3))
    assert (names(store), store.state.applied, store.last()[0]) == ([], 1, 1)


def test_a_database_with_newer_facts_is_not_opened(store):
    store._writer.execute("INSERT INTO raft_state VALUES ('level', '999')")
    store.close()
    with pytest.raises(NewerRelease, match="level"):
        Store(store.path)


def test_checkpoint_leaves_no_rest_while_nobody_writes(store, tmp_path):
    store.write(write(*(entry(i, f"name-{i}") for i in range(2, 200)), apply_to=199))
    store.sync()
    assert store.checkpoint()
    with sqlite3.connect(f"file:{tmp_path / 'one.db'}?immutable=1", uri=True) as without_wal:
        assert without_wal.execute("SELECT MAX(log_index) FROM logdb").fetchone() == (199,)
    without_wal.close()


def test_a_log_that_restarts_during_a_checkpoint_is_left_to_the_next_one(store):
    """Before 3.51.3, SQLite can lose its new frames if this checkpoint copies any."""
    indexes = iter(range(2, 9))

    def commit(_statement=""):
        index = next(indexes)
        store.write(write(entry(index, f"name-{index}"), apply_to=index))

    commit()
    assert store.checkpoint()
    store._engine._checkpointer.set_trace_callback(commit)
    assert not store.checkpoint()
    # Now the log has uncopied frames and cannot restart, so nothing is held back.
    commit()
    assert store.checkpoint()


def test_write_ahead_log_is_used_again_after_a_whole_checkpoint(store, tmp_path):
    wal = tmp_path / "one.db-wal"
    index = 2
    for _ in range(3):
        for _ in range(50):
            store.write(write(entry(index, f"name-{index}"), apply_to=index))
            index += 1
        store.sync()
        assert store.checkpoint()
        size = wal.stat().st_size
    for _ in range(50):
        store.write(write(entry(index, f"name-{index}"), apply_to=index))
        index += 1
    assert wal.stat().st_size <= 1.5 * size


def test_what_cannot_be_made_durable_is_said_to_be_unknown(store, monkeypatch):
    store.write(write(entry(2, "a"), apply_to=2))
    monkeypatch.setattr("oned.storage.engine._sync_data", _failing_sync)
    with pytest.raises(StorageError, match="cannot write the database"):
        store.sync()


def _failing_sync(_descriptor: int) -> None:
    raise OSError(5, "Input/output error")


def test_equal_content_makes_equal_snapshots(store, tmp_path):
    store.write(write(entry(2, "a"), apply_to=2))
    first = export.write(store.path, tmp_path / "one.gz")
    assert export.write(store.path, tmp_path / "two.gz") == first


async def test_snapshot_of_another_process_is_the_same(store, tmp_path):
    store.write(write(entry(2, "a"), apply_to=2))
    here = export.write(store.path, tmp_path / "here.gz")
    assert await export.write_beside(store.path, tmp_path / "there.gz") == here


async def test_snapshot_of_no_database_says_why(tmp_path):
    with pytest.raises(StorageError, match=r"cannot write the snapshot .*unable to open"):
        await export.write_beside(tmp_path / "none.db", tmp_path / "there.gz")


def test_large_records_do_not_fill_the_disk(store, monkeypatch):
    """A user who writes a large object again and again leaves a record of it each time."""
    monkeypatch.setattr("oned.storage.log_outline.LARGE_RECORDS", 1_000_000)
    first = store.state.applied + 1
    for number in range(first, first + 40):
        store.write(write(entry(number, "x" * 100_000), apply_to=number))
    assert store.wants_purge
    assert store.retained(5) == 5
    kept = store.retained(250_000)
    assert 8 <= kept <= 10
    assert store.purge(retention=kept, limit=1000) == first + PURGE_BYTES // 100_000
    assert store.purge(retention=kept, limit=1000) == first + 39 - kept
    assert not store.wants_purge
    assert store.retained(250_000) == 250_000
    store.close()
    again = Store(store.path)
    assert vars(again._outline) == vars(store._outline)
    again.close()


def test_applying_a_large_record_does_not_write_it_again(store):
    deletion = "DELETE FROM system_attributes WHERE name = ? AND body = ?"
    store.write(write(entry(2, "x" * 500_000, sql=deletion), apply_to=1))
    store.checkpoint()
    store.write(write(apply_to=2))
    ((_, pages, _),) = store.rows("PRAGMA wal_checkpoint")
    assert pages <= 3
    assert store.rows("SELECT applied, typeof(sqlcmd) FROM logdb") == [(1, "text")]


def test_truncation_after_a_failover_does_not_scan_the_log(store):
    undone = Entry(Index(2000), Term(1), b"", Configuration())
    store.write(write(*map(entry, range(2, 2000)), undone, apply_to=1999))
    assert [index for index, _ in store.configurations()] == [1, 2000]
    store._reader.set_progress_handler(lambda: True, 1000)  # aborts a longer statement
    store.write(write(entry(2000, term=2), truncate_from=2000, apply_to=1999))
    assert store.configurations() == [(1, Configuration((MEMBER,)))]


def test_the_page_cache_is_refreshed_in_slices_once_for_each_pass(store, monkeypatch):
    size, advice = 64 * 1024, []
    monkeypatch.setattr("oned.storage.engine.REFRESH_BYTES", size)
    monkeypatch.setattr(os, "posix_fadvise", lambda _, *given: advice.append(given))
    starts = range(0, store.path.stat().st_size, size)
    for restart in [True, True, *[False] * len(starts), True]:
        store._engine.forget_cache(restart=restart)
    dropped = [(start, length) for start, length, how in advice if how == os.POSIX_FADV_DONTNEED]
    assert dropped == [(start, size) for start in (*starts, 0)]


def test_erasing_former_credentials_waits_for_room_on_the_disk(store, monkeypatch):
    store.write(write(entry(2, "former secret"), apply_to=2))
    wal = store.path.with_name("one.db-wal")
    nearly_full = shutil.disk_usage(wal)._replace(free=4096)
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "disk_usage", lambda _path: nearly_full)
        assert not store.erase_remnants()
    assert b"former secret" in wal.read_bytes()
    assert store.erase_remnants()
    assert b"former secret" not in wal.read_bytes()
