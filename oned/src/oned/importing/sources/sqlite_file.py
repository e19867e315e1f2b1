"""Reads a copy of an SQLite file.

The original is never opened as a database. That would lock out a daemon that still runs, and would
create files beside one that has a write-ahead log.
"""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from oned.importing.sources import charsets
from oned.importing.staging import TABLES, SourceError, Staging

MAGIC = b"SQLite format 3\0"

_SUFFIXES = ("", "-wal", "-journal")
_ATTEMPTS = 5
_TABLES = "SELECT name FROM sqlite_master WHERE type = 'table' AND sql NOT LIKE 'CREATE VIRTUAL%'"


def copy(original: Path, to: Path) -> None:
    """Copy a database with its journal and write-ahead log, and retry if they change meanwhile.

    Raise ``SourceError`` if they keep changing.
    """
    original = original.resolve()
    for _ in range(_ATTEMPTS):
        before = _stamps(original)
        try:
            for suffix in _SUFFIXES:
                Path(f"{to}{suffix}").unlink(missing_ok=True)
                if suffix in before:
                    shutil.copyfile(f"{original}{suffix}", f"{to}{suffix}")
        except FileNotFoundError:
            continue
        if _stamps(original) == before:
            return
    raise SourceError("it keeps changing: stop OpenNebula, or read a copy made by 'onedb backup'")


def _stamps(database: Path) -> dict[str, tuple[int, int]]:
    """Return the size and modification time of each of a database's files, by suffix."""
    stamps = {}
    for suffix in _SUFFIXES:
        try:
            status = Path(f"{database}{suffix}").stat()
        except FileNotFoundError:
            continue
        stamps[suffix] = status.st_size, status.st_mtime_ns
    return stamps


def read(path: Path, staging: Staging) -> None:
    """Copy the rows of the SQLite file ``path`` into ``staging``, and delete the file.

    Raise ``SourceError`` if it is damaged.
    """
    try:
        with closing(sqlite3.connect(path)) as connection:
            connection.execute("PRAGMA trusted_schema = OFF")
            _check(path, connection)
            for (table,) in connection.execute(_TABLES).fetchall():
                _read_table(connection, table, staging)
    except (sqlite3.DatabaseError, UnicodeDecodeError) as error:
        if getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL:
            raise
        raise SourceError(f"the SQLite file is truncated or damaged: {error}") from None
    path.unlink()


def _check(path: Path, connection: sqlite3.Connection) -> None:
    """Raise ``sqlite3.DatabaseError`` if the file is corrupt or truncated."""
    if connection.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
        raise sqlite3.DatabaseError("its integrity check fails")
    # SQLite reads the missing end of a last page as zeros.
    (page,) = connection.execute("PRAGMA page_size").fetchone()
    if path.stat().st_size % page:
        raise sqlite3.DatabaseError("it ends in the middle of a page")


def _read_table(connection: sqlite3.Connection, table: str, staging: Staging) -> None:
    """Declare a table in ``staging``, and copy its rows if the import needs them."""
    columns = connection.execute("SELECT lower(name) FROM pragma_table_info(?)", (table,))
    if staging.declare(table, [name for (name,) in columns]):
        wanted = ", ".join(TABLES[table].columns)
        connection.text_factory = bytes
        for row in connection.execute(f"SELECT {wanted} FROM {table}"):  # noqa: S608  # of TABLES
            staging.add(table, [charsets.decode(it) if isinstance(it, bytes) else it for it in row])
        connection.text_factory = str
