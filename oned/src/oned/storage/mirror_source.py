"""Reads a server's SQLite database for its copy in MySQL.

No transaction stays open while MySQL is awaited: it would keep the write-ahead log from restarting.
"""

import gzip
import sqlite3
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import IO

import msgspec

from oned.base.errors import StorageError
from oned.model.tables.entry import Row, decode
from oned.raft.types import Index
from oned.storage import durability_note, records, server_state, snapshot, tables
from oned.storage.engine import Connection, DriverError, translated
from oned.storage.inspection import has_table, read_only
from oned.storage.levels import Source
from oned.storage.mirror_plan import Local
from oned.storage.mirror_schema import Replica, Step
from oned.storage.server_state import ServerState

BATCH_ENTRIES = 1000
BATCH_BYTES = 4 << 20
"""A transaction in MySQL ends with the entry that reaches either limit."""

_ROW = msgspec.json.Decoder(Row)
_END_OF_TABLE = b"\n"


def batch(steps: Iterable[Step]) -> list[Step]:
    """Return the first steps, until they reach ``BATCH_ENTRIES`` or ``BATCH_BYTES``."""
    taken = []
    size = 0
    for step in steps:
        taken.append(step)
        size += step.size
        if len(taken) >= BATCH_ENTRIES or size >= BATCH_BYTES:
            break
    return taken


class MirrorSource:
    """Read-only access to the database at ``path``. Its reads raise ``StorageError``."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._reading = threading.Lock()
        self._is_closed = False

    def close(self) -> None:
        """Refuse further reads, and wait for one in another thread to end.

        A copy of all tables is aborted.
        """
        self._is_closed = True
        with self._reading:
            pass

    def _check_open(self) -> None:
        if self._is_closed:
            raise StorageError(f"the database {self._path} is closed")

    @contextmanager
    def _transaction(self) -> Iterator[Connection]:
        """Yield a new read-only connection in a transaction, for one thread at a time.

        Raises:
            StorageError: this source is closed, or the database cannot be read.
        """
        with self._reading:
            self._check_open()
            with read_only(self._path) as connection:
                connection.execute("BEGIN")
                yield connection

    def describe(self, replica: Replica | None) -> Local:
        """Return this database's state, and how it relates to the MySQL schema's ``replica`` row.

        The result is the input of ``mirror_plan.decide``. The database need not exist.
        """
        state = ServerState(disk="")
        others = False
        is_in_log = False
        if self._path.exists():
            with self._transaction() as connection:
                if _disk(connection):
                    state = server_state.load(connection)
                    _, configuration = snapshot.position(connection, state)
                    others = bool(configuration.voters - {state.server_id})
                    is_in_log = replica is not None and _log_has(connection, replica)
        is_other_disk = replica is not None and replica.disk != state.disk
        return Local(
            state,
            former_disks=self._former_disks() if is_other_disk else (),
            others=others,
            fresh=not state.initialised and durability_note.read(self._path) is None,
            is_in_log=is_in_log,
        )

    def _former_disks(self) -> set[str]:
        """Return the disk IDs of the databases that a restore, a join or a repair has renamed."""
        disks = set()
        for reason in ("replaced", "damaged"):
            for path in self._path.absolute().parent.glob(f"{self._path.name}.{reason}-*"):
                uri = f"{path.as_uri()}?mode=ro&immutable=1"  # creates no files beside it
                with suppress(DriverError), closing(sqlite3.connect(uri, uri=True)) as connection:
                    disks.add(_disk(connection))
        return disks

    def steps_after(self, index: Index) -> list[Step] | None:
        """Return the next batch of applied entries, or None if the log no longer has them."""
        with self._transaction() as connection:
            state = server_state.load(connection)
            if index < state.base_index:
                return None
            rows = connection.execute(
                f"SELECT {records.COLUMNS} FROM logdb"  # noqa: S608
                " WHERE log_index>? AND log_index<=? ORDER BY log_index",
                (index, state.applied),
            )
            with closing(rows):
                return batch(
                    Step.of(entry, decode(entry.data).statements if entry.data else ())
                    for entry in records.look_through(rows, index)
                )

    def read_at[T](self, index: Index, read: Callable[[Source], T]) -> T | None:
        """Return the result of ``read`` on the tables; None if the applied index is not ``index``.

        Texts are read as bytes.
        """
        with self._transaction() as connection:
            if server_state.load(connection).applied != index:
                return None
            connection.text_factory = bytes
            return read(connection)

    @contextmanager
    def content(self, server: str) -> Iterator[tuple[Replica, Iterator[tuple[str, Iterable[Row]]]]]:
        """Yield the tables' log position, and an iterator of (table name, rows).

        The rows are first copied to a compressed temporary file, and must be read in order.
        """
        try:
            with tempfile.TemporaryFile(dir=self._path.parent) as spool:
                replica = self._spool(server, spool)
                spool.seek(0)
                with gzip.GzipFile(fileobj=spool, mode="rb") as lines:
                    yield (
                        replica,
                        (
                            (table, map(_ROW.decode, iter(lines.readline, _END_OF_TABLE)))
                            for table in tables.REPLICATED
                        ),
                    )
        except OSError as error:
            raise translated(error, f"use a temporary file in {self._path.parent}") from error

    def _spool(self, server: str, spool: IO[bytes]) -> Replica:
        """Write all replicated rows to ``spool`` as gzipped JSON, and return their log position."""
        with (
            self._transaction() as connection,
            gzip.GzipFile(fileobj=spool, mode="wb", compresslevel=1) as lines,
        ):
            state = server_state.load(connection)
            for table, columns in tables.REPLICATED.items():
                sql = f"SELECT {', '.join(columns)} FROM {table}"  # noqa: S608
                with closing(connection.execute(sql)) as rows:
                    for row in rows:
                        self._check_open()
                        lines.write(msgspec.json.encode(row) + b"\n")
                lines.write(_END_OF_TABLE)
            term, configuration = snapshot.position(connection, state)
        return Replica(server, state.disk, state.zone_uuid, state.applied, term, configuration)


def _disk(connection: Connection) -> str:
    """Return a database's disk ID, or "" if it has none yet."""
    if not has_table(connection, "raft_state"):
        return ""
    row = connection.execute("SELECT value FROM raft_state WHERE name='disk'").fetchone()
    return str(row[0]) if row else ""


def _log_has(connection: Connection, replica: Replica) -> bool:
    """Return True if the Raft log still stores the last entry that MySQL has, according to
    ``replica``.

    The index just before the first stored entry does not count: a rebuild of the zone changes the
    tables there without a new index.
    """
    sql = "SELECT 1 FROM logdb WHERE log_index=? AND term=?"
    return connection.execute(sql, (replica.index, replica.term)).fetchone() is not None
