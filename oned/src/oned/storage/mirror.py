"""The tables a second time, in a database that others can read: MySQL or MariaDB.

``BACKEND = "mysql"`` keeps the log, Raft's state and a server's own tables where they are with any
backend: in the SQLite file ``one.db``. The schema in MySQL holds the zone's tables as they are
after the last call that was answered. Why both:

- A decision reads what it rests on and queues its change without waiting in between
  (``oned.transactions``), on the loop that sends heartbeats. No database behind a socket is quick
  enough for that, and none is when it is slow.
- A log record is durable after one sync of a local file; a transaction of MySQL is one or more
  round trips, and a sync of its own.
- What is lost on one side is copied from the other: an emptied schema is filled again, and a dump
  that was restored becomes the content of a server that has none.

A write counts once MySQL has it, too: a server whose MySQL is stopped, slow or full is one whose
disk is, and takes no part until that works.

Each transaction moves the applied index on from the value that this server expects. So a COMMIT
whose answer was lost is never repeated: either it is found when the schema is opened again, or its
session has ended without it, since a session holds the schema's lock.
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
from oned.storage.mirror_schema import InUse, Misfit, Replica, Schema, Step
from oned.storage.server_state import ServerState

SHARE = 0.02
"""Of the time, at most, for comparing the tables on both sides."""

_log = structlog.get_logger()


class Mirror:
    """Keeps a schema in step with the database of one server.

    ``add`` only queues. Any thread may work off the queue; one at a time does.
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
        self._next_look = 0.0

    def connect(self) -> None:
        """Begin again, with nothing queued.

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
        """Bring the schema to where this server's database is, or say that it has to be taken.

        Args:
            connect: a connection to the server's own tables.
            state: see ``decide``.
            others: the same.
            fresh: the same.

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
                is_in_log=found is not None and self._has(found.index, found.term, state),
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
                self._label(state, is_complete=False)  # so that others see whose it is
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
        """Make sure that a new zone replaces no other one.

        Raises:
            StorageError: there is one.
        """
        if self._held > 0:
            raise StorageError(
                f"the schema {self._schema.name} holds a zone up to entry {self._held}, and this"
                " server is to make a new one: give it an empty schema, or drop all tables there"
            )

    def fill(self, state: ServerState) -> None:
        """Copy all tables of this server, whose content is another one now.

        Raises:
            StorageError: the database does not take them.
        """
        with self._lock:
            # First: it may be interrupted, and what is there is not to be taken for anything.
            self._label(state, is_complete=False)
            self._disk = state.disk
            self._fill()

    def rename(self, state: ServerState) -> None:
        """Note the zone that this server belongs to now.

        Raises:
            StorageError: the database does not take it.
        """
        with self._lock:
            self._label(state, is_complete=True)

    def _label(self, state: ServerState, *, is_complete: bool) -> None:
        self._schema.label(self._server, state.disk, state.zone_uuid, is_complete=is_complete)

    def add(self, steps: Iterable[Step]) -> None:
        """Queue what was applied."""
        self._queue.extend(steps)

    def compare(
        self, table: str, digest: Callable[[Source], str], read_back: Callable[[], Connection]
    ) -> None:
        """See that a part of a table is the same on both sides; copy all tables if it is not.

        Called by a thread that nobody waits for, and does nothing if it cost much lately.

        Args:
            table: the table, for the log.
            digest: of the part.
            read_back: this server's tables as they are now.

        Raises:
            StorageError: the database cannot be used.
        """
        started = self._now()
        if started < self._next_look:
            return
        with self._lock:
            self._go_on()
            there, here = self._schema.read(as_bytes=True), read_back()
            ((applied,),) = here.execute("SELECT value FROM raft_state WHERE name='applied'")
            is_one_index = int(applied) == self._index
        try:
            # Otherwise an entry came in between; the next time will do.
            differs = is_one_index and digest(there) != digest(here)
        finally:
            there.close()
            here.close()
        self._next_look = self._now() + (self._now() - started) / SHARE
        if differs:
            _log.error("a table in MySQL is not what was written there", table=table)
            with self._lock:
                self._fill()

    def drain(self) -> None:
        """Return once the schema has all that was queued.

        Raises:
            StorageError: nobody knows what it has; ``connect`` begins again.
        """
        with self._lock:
            self._go_on()

    def close(self) -> None:
        """Let go of the schema."""
        with self._lock:
            self._schema.close()
            self._trouble = StorageError("the schema is closed")

    def _go_on(self) -> None:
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
        except Misfit as error:
            _log.warning("the tables in MySQL are filled again", why=str(error))
            self._fill()

    def _has(self, index: Index, term: Term, state: ServerState) -> bool:
        """Whether this server's log goes back to an entry, and has no other one there."""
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
        """Apply what the log has beyond the schema.

        An entry that this server's tables refused does not fit those in MySQL either: then nobody
        asks which of both is wrong, and all is copied, too.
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
            state = server_state.load(connection)  # newer than what was asked for, if so
            term, configuration = snapshot.position(connection, state)
            replica = Replica(
                self._server, state.disk, state.zone_uuid, state.applied, term, configuration
            )
            self._schema.fill(replica, _content(connection))
            self._index = self._held = replica.index
            _log.info(
                "the tables in MySQL were filled", schema=self._schema.name, up_to=replica.index
            )
        except Misfit as error:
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
