"""A reused connection reads the disk as a new one would."""

import sqlite3
from contextlib import closing

import pytest

from oned.storage.read_back import ReadBackPool


@pytest.fixture
def path(tmp_path):
    with closing(sqlite3.connect(tmp_path / "one.db", isolation_level=None)) as writer:
        writer.execute("PRAGMA journal_mode=WAL")
        writer.execute("CREATE TABLE notes AS SELECT 'intact' AS body UNION SELECT 'other'")
    return tmp_path / "one.db"


def read(pool):
    with closing(pool.connect()) as connection:
        connection.execute("BEGIN")
        return connection, connection.execute("SELECT body FROM notes").fetchone()[0]


def test_a_reused_connection_sees_a_page_that_has_changed_on_disk(path):
    with closing(ReadBackPool(path)) as pool:
        connection, text = read(pool)
        assert text == "intact"
        path.write_bytes(path.read_bytes().replace(b"intact", b"broken"))
        assert read(pool) == (connection, "broken")


def test_a_hundred_reads_open_two_connections_and_hold_back_no_checkpoint(path):
    with closing(ReadBackPool(path)) as pool, closing(sqlite3.connect(path, timeout=0)) as writer:
        assert len({read(pool)[0] for _ in range(100)}) == 2
        with writer:
            writer.execute("UPDATE notes SET body = 'new'")
        assert writer.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone() == (0, 0, 0)


def test_no_connection_outlives_its_pool(path):
    pool = ReadBackPool(path)
    busy = pool.connect()
    idle, _ = read(pool)
    pool.close()
    busy.close()
    for connection in (busy, idle):
        with pytest.raises(sqlite3.ProgrammingError, match="closed"):
            connection.execute("SELECT 1")
