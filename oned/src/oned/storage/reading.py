"""Reads a store's tables and log entries. No read waits for a write."""

import threading
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from oned.base.errors import DatabaseDamaged, DatabaseFailed, StorageError
from oned.model.tables.entry import STAMP_BYTES, Row, Stamp, Value, stamp_of
from oned.model.tables.table import BY_KEY, SELECT_ONE
from oned.raft.types import Configuration, Entry, Index, Term
from oned.storage import records
from oned.storage.connections import SharedConnection
from oned.storage.credentials import Credentials
from oned.storage.engine import DriverError, Engine, translated
from oned.storage.inspection import read_only
from oned.storage.log_outline import LogOutline
from oned.storage.recent_rows import RecentRows
from oned.storage.server_state import ServerState


class Reading:
    """The reading half of a store.

    Attributes:
        state: the server's persistent state.
        credentials: decrypts the rows that are read. Log entries are returned as stored.
        trouble: called in the reading thread when a read finds the database failed or damaged.
    """

    state: ServerState
    credentials: Credentials
    trouble: Callable[[StorageError], object]
    _reader: SharedConnection
    _writer: SharedConnection
    _writer_lock: threading.Lock
    """Held during a transaction, which may run in another thread, and during a read there."""
    _engine: Engine
    _outline: LogOutline
    _recent: RecentRows
    _spare: list[SharedConnection]
    """Idle connections that scans can reuse."""

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """All rows of a SELECT on this server's tables, at its applied index."""
        # Only the writer keeps its page cache after a commit. Long reads would evict that cache.
        is_short = sql in BY_KEY or sql in SELECT_ONE
        uses_writer = is_short and self._writer_lock.acquire(blocking=False)
        try:
            connection = self._writer if uses_writer else self._reader
            with connection.lock:
                found = self._recent.select(connection, sql, parameters)
            return self.credentials.decrypted(found)
        except DriverError as error:
            raise self._trouble(error) from error
        finally:
            if uses_writer:
                self._writer_lock.release()

    def _read(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Any]:
        """Return all rows of a SELECT, bypassing the row cache, or raise ``StorageError``."""
        reader = self._reader
        try:
            with reader.lock:
                return reader.execute(sql, parameters).fetchall()
        except DriverError as error:
            raise self._trouble(error) from error

    def _trouble(self, error: DriverError) -> StorageError:
        """Convert a driver error into a ``StorageError``, and return it.

        If the database has failed or is damaged, also pass it to the ``trouble`` callback.
        """
        trouble = translated(error, "read the database")
        if isinstance(trouble, DatabaseFailed | DatabaseDamaged):
            self.trouble(trouble)
        return trouble

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Stream rows from one consistent state. See ``oned.model.tables.entry.Reader``."""
        engine = self._engine
        spare = self._spare
        cursor = None
        try:
            connection = spare.pop() if spare else engine.connect()
            try:
                with connection.lock:
                    cursor = connection.execute(sql, parameters)
                yield from self.credentials.decrypting(_fetched(connection, cursor))
            finally:
                spare.append(connection)
                if cursor is not None:
                    with suppress(DriverError), connection.lock:
                        cursor.close()
        except DriverError as error:
            if engine is not self._engine:
                raise StorageError("the database was reopened meanwhile") from error
            raise self._trouble(error) from error

    def _entry(self, where: str, *parameters: Value) -> Entry | None:
        """Return the first log entry that the SQL clause ``where`` selects, or None.

        Raises:
            DatabaseDamaged: the entry is corrupt.
        """
        rows = self._read(f"SELECT {records.COLUMNS} FROM logdb {where}", parameters)  # noqa: S608
        return records.entry(rows[0]) if rows else None

    def entries(self, first: Index, last: Index, max_bytes: int) -> Sequence[Entry]:
        """Return the log entries from ``first`` to ``last``, inclusive, as far as they fit in
        ``max_bytes``.

        The first one is returned even if it is larger.

        Raises:
            DatabaseDamaged: one is missing or corrupt.
        """
        entries: list[Entry] = []
        size = 0
        reader = self._reader
        try:
            with reader.lock:
                cursor = reader.execute(
                    f"SELECT {records.COLUMNS} FROM logdb"  # noqa: S608
                    " WHERE log_index BETWEEN ? AND ? ORDER BY log_index",
                    (first, last),
                )
                for entry in records.look_through(cursor, Index(first - 1)):
                    size += len(entry.data)
                    if entries and size > max_bytes:
                        break
                    entries.append(entry)
                cursor.close()
        except DriverError as error:
            raise translated(error, "read the log") from error
        if not entries:
            raise DatabaseDamaged(f"log entry {first} is missing")
        return entries

    def term_at(self, index: Index) -> Term:
        """The term of a stored entry.

        Raises:
            DatabaseDamaged: it is missing or corrupt.
        """
        entry = self._entry("WHERE log_index=?", index)
        if entry is None:
            raise DatabaseDamaged(f"log entry {index} is missing")
        return entry.term

    def last(self) -> tuple[Index, Term]:
        """Return the index and term of the last log entry, even if that was purged."""
        entry = self._entry("ORDER BY log_index DESC LIMIT 1")
        if entry is None:
            return self.state.base_index, self.state.base_term
        return entry.index, entry.term

    def last_stamp(self) -> Stamp | None:
        """Return the newest stamp (time of proposal) in the last eight applied entries, or None."""
        ends = self._read(
            "SELECT substr(CAST(sqlcmd AS BLOB), ?) FROM logdb WHERE log_index<=?"
            " ORDER BY log_index DESC LIMIT 8",
            (-STAMP_BYTES, self.state.applied),
        )
        return next(filter(None, (stamp_of(end or b"") for (end,) in ends)), None)

    def configurations(self) -> list[tuple[Index, Configuration]]:
        """Return the log's Raft configurations, each with its index, oldest first.

        The first is the one in force before the oldest stored entry.
        """
        entries = [self._entry("WHERE log_index=?", at) for at in self._outline.configurations]
        logged = [(e.index, e.configuration) for e in entries if e and e.configuration is not None]
        return [(self.state.base_index, self.state.base_configuration), *logged]


def _fetched(connection: SharedConnection, cursor: Iterator[Row]) -> Iterator[Row]:
    """Yield a cursor's rows, holding its connection's lock only while each one is read."""
    lock = connection.lock
    while True:
        with lock:
            row = next(cursor, None)
        if row is None:
            return
        yield row


_LOG_SHOWN = 20


def logged(
    path: Path, first: int | None = None, last: int | None = None
) -> Iterator[tuple[Entry, bool]]:
    """Yield log entries of the database at ``path``, each with whether it is applied.

    Args:
        path: a server may be using it.
        first: the first index; None for the last ``_LOG_SHOWN`` entries.
        last: the last index; None for the end of the log.

    Raises:
        StorageError: the database cannot be read.
    """
    if not path.exists():
        raise StorageError(f"there is no database {path}")
    with read_only(path) as connection:
        (end,) = connection.execute("SELECT MAX(log_index) FROM logdb").fetchone()
        end = min(end or 0, last or end or 0)
        beginning = end - _LOG_SHOWN + 1 if first is None else first
        for row in connection.execute(
            f"SELECT applied, {records.COLUMNS} FROM logdb"  # noqa: S608
            " WHERE log_index BETWEEN ? AND ? ORDER BY log_index",
            (beginning, end),
        ):
            yield records.entry(row[1:]), bool(row[0])
