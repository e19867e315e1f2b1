"""Stores monitoring samples in a SQLite file of bounded size, apart from the zone's database.

Rows are ordered by a short period, then by object. Writes therefore touch only the newest pages,
expiry removes the oldest, and reading one object takes one lookup per period.
"""

import json
import shutil
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import batched, chain
from pathlib import Path

import msgspec

from oned.base.errors import StorageError
from oned.model.samples import Sample

BYTES_MAX = 2**30
DISK_SHARE = 0.1
"""The file takes no more than this part of its file system, nor half of the space left for it."""

PERIOD_SECONDS = 120
_PERIODS_PER_READ = 30
_ROWS_PER_INSERT = 190
"""Their parameters stay below 999, the limit of SQLite before 3.32."""

type Position = tuple[int, int, int, int]
"""Period, kind, id and time."""

_SETUP = """
PRAGMA auto_vacuum = FULL;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA journal_size_limit = 16777216;
CREATE TABLE IF NOT EXISTS samples (
    period INTEGER, kind INTEGER, oid INTEGER, time INTEGER, data BLOB,
    PRIMARY KEY (period, kind, oid, time)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS newest (
    kind INTEGER, oid INTEGER, time INTEGER, data BLOB, PRIMARY KEY (kind, oid)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS progress (history TEXT PRIMARY KEY, complete_until REAL);
"""
_PERIODS = "SELECT (SELECT min(period) FROM samples), (SELECT max(period) FROM samples)"
_SIZE = """SELECT (page_count - freelist_count) * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size"""
_SERIES = """SELECT data FROM samples WHERE period IN (SELECT value FROM json_each(?))
AND kind = ? AND oid = ? AND time > ? ORDER BY period, kind, oid, time"""
_ADD = "INSERT OR IGNORE INTO samples VALUES {}"
_KEEP_NEWEST = """INSERT INTO newest VALUES {} ON CONFLICT (kind, oid)
DO UPDATE SET time = excluded.time, data = excluded.data WHERE excluded.time > time"""
_NEWEST = "SELECT data FROM newest WHERE kind = ? AND oid = ? AND time > ?"
_IDS = "SELECT json_group_array(oid) FROM newest WHERE kind = ? AND time > ?"
_PAGE = """SELECT data FROM samples WHERE (period, kind, oid, time) > (?, ?, ?, ?)
ORDER BY period, kind, oid, time LIMIT ?"""
_DECODER: msgspec.msgpack.Decoder[Sample] = msgspec.msgpack.Decoder(Sample)
_ERRORS = (sqlite3.Error, msgspec.DecodeError, OSError)


def position(sample: Sample) -> Position:
    """Return a sample's key in the file: its period, kind of object, object ID and time."""
    return sample.time // PERIOD_SECONDS, sample.KIND, sample.oid, sample.time


def position_before(time: float) -> Position:
    """Return a position that precedes all samples from this time on."""
    return int(time // PERIOD_SECONDS), -1, 0, 0


def _insert(database: sqlite3.Connection, sql: str, rows: Sequence[tuple[object, ...]]) -> None:
    """Insert rows in batches, whose placeholders replace the ``{}`` in ``sql``.

    Batches are used because this thread takes the GIL from the event loop after each statement.
    """
    for batch in batched(rows, _ROWS_PER_INSERT):
        marks = f"({', '.join('?' * len(batch[0]))})"
        database.execute(sql.format(", ".join([marks] * len(batch))), [*chain(*batch)])


class SampleFile:
    """The file is created by the first ``save``, and deleted if it turns out to be damaged.

    ``series``, ``newest``, ``ids`` and ``close`` belong to the event loop. The others block, run in
    one other thread at a time, and raise ``StorageError``.
    """

    def __init__(self, path: Path, bytes_max: int = BYTES_MAX) -> None:
        self._path = path
        self._bytes_max = bytes_max
        self._history = ""
        self._reader: sqlite3.Connection | None = None
        self._writer: sqlite3.Connection | None = None
        self._is_replaced = False

    def open(self, history: str) -> float:
        """Return the time up to which the file lacks no samples; 0 without a file of ``history``.

        ``history`` identifies the zone's data, and is stored with later saves. A file of another
        history is deleted: a restored zone has a new history, and gives the same IDs to other VMs.

        Raises:
            StorageError: the file cannot be read. It is deleted if it is damaged.
        """
        self._history = history
        if self._path.exists():
            with self._transaction() as database:
                known = dict(database.execute("SELECT * FROM progress"))
            if history in known:
                return float(known[history])
            self._delete()
        return 0

    def save(self, samples: Iterable[Sample], *, keep: range, complete_until: float) -> None:
        """Add samples, and drop the oldest periods until the file fits its limit.

        Periods outside the times in ``keep`` are dropped, too: they have expired, or a clock was
        wrong. ``complete_until`` is stored as the time up to which no samples are missing.
        """
        # In the order of the key, each page is written once, however small SQLite's cache is.
        rows = sorted([(*position(sample), msgspec.msgpack.encode(sample)) for sample in samples])
        with self._transaction() as database:
            _insert(database, _ADD, rows)
            database.execute(
                "DELETE FROM newest WHERE time NOT BETWEEN ? AND ?", (keep.start, keep.stop)
            )
            _insert(database, _KEEP_NEWEST, [row[1:] for row in rows])
            database.execute("REPLACE INTO progress VALUES (?, ?)", (self._history, complete_until))
            database.execute("DELETE FROM samples WHERE period > ?", (keep.stop // PERIOD_SECONDS,))
            disk = shutil.disk_usage(self._path)
            available = disk.free + self._path.stat().st_size
            room = min(self._bytes_max, disk.total * DISK_SHARE, available / 2)
            while (oldest := database.execute(_PERIODS).fetchone()[0]) is not None and (
                oldest < keep.start // PERIOD_SECONDS
                or database.execute(_SIZE).fetchone()[0] > room
            ):
                database.execute("DELETE FROM samples WHERE period = ?", (oldest,))
                database.commit()  # keeps the write-ahead log short

    def page(self, after: Position, limit: int) -> list[Sample]:
        """Return up to ``limit`` samples of any object, in key order, after the key ``after``."""
        with self._transaction() as database:
            return [_DECODER.decode(data) for (data,) in database.execute(_PAGE, (*after, limit))]

    def series(self, kind: int, oid: int, after: int) -> Iterator[list[Sample]]:
        """Yield an object's samples after the time ``after``, in batches, oldest first.

        A missing or unreadable file yields none.
        """
        with suppress(*_ERRORS):
            ((oldest, newest),) = self._reading().execute(_PERIODS)
            periods = range(max(oldest or 0, after // PERIOD_SECONDS), (newest or 0) + 1)
            for batch in batched(periods, _PERIODS_PER_READ):
                periods_json = json.dumps(batch)
                rows = self._reading().execute(_SERIES, (periods_json, kind, oid, after))
                yield [_DECODER.decode(data) for (data,) in rows]

    def newest(self, kind: int, oid: int, after: int) -> Sample | None:
        """Return an object's last sample if it is later than the time ``after``, or else None."""
        with suppress(*_ERRORS):
            for (data,) in self._reading().execute(_NEWEST, (kind, oid, after)).fetchall():
                return _DECODER.decode(data)
        return None

    def ids(self, kind: int, after: int) -> list[int]:
        """Return the IDs of the objects of a kind that have a sample after the time ``after``."""
        with suppress(*_ERRORS):
            ((listed,),) = self._reading().execute(_IDS, (kind, after))
            return msgspec.json.decode(listed, type=list[int])
        return []

    def close(self) -> None:
        self._close_reader()
        self._close_writer()

    def _close_reader(self) -> None:
        if self._reader is not None:
            self._reader.close()
            self._reader = None

    def _reading(self) -> sqlite3.Connection:
        """Return the read-only connection, opening it on first use or if the file was deleted."""
        if self._is_replaced:
            self._is_replaced = False
            self._close_reader()
        if self._reader is None:
            uri = f"{self._path.absolute().as_uri()}?mode=ro"
            self._reader = sqlite3.connect(uri, uri=True, timeout=0)
        return self._reader

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Yield the writer's connection in a transaction, creating the file if needed.

        On a database or I/O error, close the connection, delete the file if it is damaged, and
        raise ``StorageError``.
        """
        try:
            if self._writer is None:
                self._writer = sqlite3.connect(self._path, check_same_thread=False)
                self._writer.executescript(_SETUP)
            with self._writer:
                yield self._writer
        except _ERRORS as error:
            self._close_writer()
            if not isinstance(error, sqlite3.OperationalError | OSError):
                self._delete()
            raise StorageError(f"{self._path}: {error}") from error

    def _close_writer(self) -> None:
        if self._writer is not None:
            self._writer.close()
            self._writer = None

    def _delete(self) -> None:
        """Close the writer, delete the SQLite files, and make the reader reconnect."""
        self._close_writer()
        for suffix in ("-wal", "-shm", ""):
            with suppress(OSError):
                Path(f"{self._path}{suffix}").unlink()
        self._is_replaced = True
