"""Mirrors the zone's tables to MySQL or MariaDB, where other programs can read them.

With ``BACKEND = "mysql"``, the log, the Raft state and the tables stay in the SQLite file
``one.db``. MySQL has a copy of the tables as of the last answered call. There are three reasons to
keep both:

- A decision reads rows and queues its change without yielding (``oned.transactions``), on the event
  loop that sends heartbeats. A database behind a socket is too slow for that.
- A log record is durable after one local sync. A MySQL transaction needs at least one round trip,
  plus a sync.
- Either side can be restored from the other: an emptied schema is refilled, and a restored dump
  becomes the content of an empty server.

A write completes only once MySQL has it, too. A stopped, slow or full MySQL is treated like such a
disk: the server stays out of the zone until it works again.

Each transaction advances the applied index from the value that this server expects, so a COMMIT
whose answer was lost is never repeated. A session holds the schema's lock, so when the schema is
reopened, that COMMIT has either happened or never will.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

import structlog

from oned.clock_and_rng import SYSTEM, Sources
from oned.errors import StorageError
from oned.model.tables.entry import Row, decode
from oned.raft.types import Entry, Index, Term
from oned.storage import records, server_state, snapshot, tables
from oned.storage.engine import Connection
from oned.storage.levels import Source
from oned.storage.mirror_plan import Task, decide
from oned.storage.mirror_schema import InUse, Replica, Schema, SchemaMismatch, Step
from oned.storage.server_state import ServerState

SHARE = 0.02
"""The largest share of time to spend on comparing MySQL's tables with SQLite's."""

_log = structlog.get_logger()


class Mirror:
    """Keeps a MySQL schema in sync with one server's database.

    ``add`` only queues. Any thread may drain the queue, one at a time.
    """

    def __init__(
        self, schema: Schema, server: str, *, solo: bool = False, sources: Sources = SYSTEM
    ) -> None:
        self._now = sources.now
        self._schema = schema
        self._server = server
        self._solo = solo
        self._held = Index(0)
        self._queue: deque[Step] = deque()
        self._lock = threading.Lock()
        self._trouble: StorageError | None = None
        self._connect: Callable[[], Connection] | None = None
        self._disk = ""
        self._index = Index(0)
        self._next_comparison = 0.0

    def connect(self) -> None:
        """Connect or reconnect, and discard the queue.

        Raises:
            StorageError: the database cannot be used.
        """
        self.close()
        self._queue.clear()
        self._schema.connect()
        self._trouble = None

    def settle(
        self, connect: Callable[[], Connection], state: ServerState, *, others: bool, fresh: bool
    ) -> bool:
        """Sync the schema with this server's database.

        Return True if the server must load it instead.

        Args:
            connect: opens a connection to the SQLite database.
            state: see ``decide``.
            others: see ``decide``.
            fresh: see ``decide``.

        Raises:
            StorageError: the schema is another server's, or the database cannot be used.
        """
        with self._lock:
            self._connect, self._disk = connect, state.disk
            try:
                found = self._schema.claim(state.disk)
            except InUse as error:
                raise StorageError(
                    f"the schema {self._schema.name} is used by {error.owner}, and this is"
                    f" {self._server}: each server needs a schema of its own (DB_NAME in oned.conf)"
                ) from None
            task = decide(
                found,
                state,
                server=self._server,
                name=self._schema.name,
                others=others,
                fresh=fresh,
                solo=self._solo,
                is_in_log=found is not None and self._log_has(found.index, found.term, state),
            )
            self._index = self._held = found.index if found else Index(0)
            if task is Task.CATCH_UP:
                if found and found.was_restored:
                    _log.warning(
                        "the tables in MySQL were rebuilt or restored, and catch up with one.db",
                        schema=self._schema.name,
                        advice="to go back to a dump: stop oned, load it, and move one.db* away",
                    )
                self._catch_up(state)
            elif task is Task.FILL:
                self._fill()
            if state.initialised and task in (Task.CATCH_UP, Task.NOTHING):
                self._label(state, is_complete=True)
            elif self._held <= 0 and task is Task.NOTHING:
                self._label(state, is_complete=False)  # shows others who owns it
        return task is Task.TAKE

    def export(self, path: Path) -> None:
        """Write what the schema holds as a snapshot.

        Raises:
            StorageError: it cannot be read or written.
        """
        found = self._schema.claim(self._disk)
        assert found is not None
        reading = self._schema.read(as_bytes=False)
        try:
            header = snapshot.Header(
                snapshot.FORMAT, found.zone_uuid, found.index, found.term, found.configuration
            )
            snapshot.write(reading, header, path)
        finally:
            reading.close()

    def refuse_to_lose(self) -> None:
        """Refuse to bootstrap a new zone over one that the schema holds.

        Raises:
            StorageError: the schema holds a zone.
        """
        if self._held > 0:
            raise StorageError(
                f"the schema {self._schema.name} holds a zone up to entry {self._held}, and this"
                " server is to make a new one: give it an empty schema, or drop all tables there"
            )

    def fill(self, state: ServerState) -> None:
        """Copy all tables again, after this server's content was replaced.

        Raises:
            StorageError: MySQL failed.
        """
        with self._lock:
            # Mark it as incomplete first, so that an interrupted copy is never trusted.
            self._label(state, is_complete=False)
            self._disk = state.disk
            self._fill()

    def rename(self, state: ServerState) -> None:
        """Record the zone that this server now belongs to.

        Raises:
            StorageError: MySQL failed.
        """
        with self._lock:
            self._label(state, is_complete=True)

    def _label(self, state: ServerState, *, is_complete: bool) -> None:
        self._schema.label(self._server, state.disk, state.zone_uuid, is_complete=is_complete)

    def add(self, steps: Iterable[Step]) -> None:
        """Queue applied entries."""
        self._queue.extend(steps)

    def compare(
        self, table: str, digest: Callable[[Source], str], read_back: Callable[[], Connection]
    ) -> None:
        """Compare part of a table in MySQL and SQLite, and copy all tables if they differ.

        Runs in a background thread, and is skipped if it would exceed ``SHARE``.

        Args:
            table: the table's name, for the log.
            digest: computes the digest of the part.
            read_back: opens the current SQLite tables.

        Raises:
            StorageError: the database cannot be used.
        """
        started = self._now()
        if started < self._next_comparison:
            return
        with self._lock:
            self._write_queued()
            there, here = self._schema.read(as_bytes=True), read_back()
            ((applied,),) = here.execute("SELECT value FROM raft_state WHERE name='applied'")
            is_one_index = int(applied) == self._index
        try:
            # If an entry was applied in between, skip this comparison.
            differs = is_one_index and digest(there) != digest(here)
        finally:
            there.close()
            here.close()
        self._next_comparison = self._now() + (self._now() - started) / SHARE
        if differs:
            _log.error("a table in MySQL is not what was written there", table=table)
            with self._lock:
                self._fill()

    def drain(self) -> None:
        """Write everything that is queued to MySQL.

        Raises:
            StorageError: the outcome is unknown. Call ``connect`` to start again.
        """
        with self._lock:
            self._write_queued()

    def close(self) -> None:
        """Close the connection, which releases the schema's lock."""
        with self._lock:
            self._schema.close()
            self._trouble = StorageError("the schema is closed")

    def _write_queued(self) -> None:
        if self._trouble is not None:
            raise self._trouble
        steps = []
        while self._queue:
            step = self._queue.popleft()
            if step.index > self._index:
                steps.append(step)
        if steps:
            try:
                self._apply(steps)
            except StorageError as error:
                self._trouble = error
                raise

    def _apply(self, steps: Sequence[Step]) -> None:
        try:
            self._schema.apply(self._disk, self._index, steps)
            self._index = steps[-1].index
        except SchemaMismatch as error:
            _log.warning("the tables in MySQL are filled again", why=str(error))
            self._fill()

    def _log_has(self, index: Index, term: Term, state: ServerState) -> bool:
        """Whether this server's log has the entry with this index and term, or starts at it."""
        if index == state.base_index:
            return term == state.base_term
        assert self._connect is not None
        connection = self._connect()
        try:
            sql = "SELECT 1 FROM logdb WHERE log_index=? AND term=?"
            return connection.execute(sql, (index, term)).fetchone() is not None
        finally:
            connection.close()

    def _catch_up(self, state: ServerState) -> None:
        """Apply the entries that the schema lacks.

        An entry that SQLite rejected fails in MySQL, too. All tables are then copied, as after any
        mismatch.
        """
        assert self._connect is not None
        connection = self._connect()
        try:
            rows = connection.execute(
                f"SELECT {records.COLUMNS} FROM logdb"  # noqa: S608
                " WHERE log_index>? AND log_index<=? ORDER BY log_index",
                (self._index, state.applied),
            )
            for steps in _batches(records.look_through(rows, self._index)):
                if steps[-1].index > self._index:
                    self._apply(steps)
        finally:
            connection.close()

    def _fill(self) -> None:
        """Copy this server's tables."""
        assert self._connect is not None
        connection = self._connect()
        try:
            connection.execute("BEGIN")
            state = server_state.load(connection)  # may be newer than the caller's state
            term, configuration = snapshot.position(connection, state)
            replica = Replica(
                self._server, state.disk, state.zone_uuid, state.applied, term, configuration
            )
            self._schema.fill(replica, _content(connection))
            self._index = self._held = replica.index
            _log.info(
                "the tables in MySQL were filled", schema=self._schema.name, up_to=replica.index
            )
        except SchemaMismatch as error:
            raise StorageError(f"MySQL does not take this server's tables: {error}") from error
        finally:
            connection.close()


def _content(connection: Connection) -> Iterator[tuple[str, Iterable[Row]]]:
    for table, columns in tables.REPLICATED.items():
        yield table, connection.execute(f"SELECT {', '.join(columns)} FROM {table}")  # noqa: S608


BATCH_ENTRIES = 1000
BATCH_BYTES = 4 << 20


def _batches(entries: Iterable[Entry]) -> Iterator[list[Step]]:
    steps: list[Step] = []
    size = 0
    for entry in entries:
        statements = decode(entry.data).statements if entry.data else ()
        steps.append(Step(entry.index, entry.term, entry.configuration, statements))
        size += len(entry.data)
        if len(steps) >= BATCH_ENTRIES or size >= BATCH_BYTES:
            yield steps
            steps, size = [], 0
    if steps:
        yield steps
