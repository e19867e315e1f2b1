"""Reads a database without opening a store: a server may be using it, or it may be damaged."""

import sqlite3
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from oned.model.tables.entry import Row, Value
from oned.storage import snapshot, tables
from oned.storage.connections import connect_read_only
from oned.storage.engine import Connection, DriverError, translated


@contextmanager
def read_only(path: Path) -> Iterator[Connection]:
    """Open a read-only connection.

    Closing a writable one would checkpoint into a file that may be damaged.

    Raises:
        StorageError: it cannot be opened, or a statement fails.
    """
    try:
        with closing(connect_read_only(path)) as connection:
            yield connection
    except DriverError as error:
        raise translated(error, f"read the database {path}") from error


def has_table(connection: Connection, name: str) -> bool:
    cursor = connection.execute("SELECT 1 FROM sqlite_master WHERE name=?", (name,))
    return cursor.fetchone() is not None


class Frozen:
    """A ``Reader`` of one open transaction."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Run a SELECT, and return all its rows."""
        return self._connection.execute(sql, parameters).fetchall()

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Run a SELECT, and yield its rows one at a time."""
        yield from self._connection.execute(sql, parameters)


@contextmanager
def frozen(path: Path) -> Iterator[Frozen]:
    """Yield a reader of one consistent state, without blocking a server that uses the file."""
    with read_only(path) as connection:
        connection.execute("BEGIN")
        yield Frozen(connection)


@contextmanager
def frozen_table(backup: Path, table: str) -> Iterator[Frozen]:
    """Yield a reader of one small table of a backup. Raises ``StorageError`` if that is damaged."""
    columns = tables.REPLICATED[table]
    rows = [tuple(map(row.get, columns)) for row in snapshot.read_rows(backup, table)]
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute(f"CREATE TABLE {table} ({', '.join(columns)})")
        marks = ", ".join("?" * len(columns))
        connection.executemany(f"INSERT INTO {table} VALUES ({marks})", rows)  # noqa: S608
        yield Frozen(connection)
