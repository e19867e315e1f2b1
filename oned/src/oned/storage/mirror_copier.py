"""Brings a schema in MySQL up to date. Everything here blocks, and runs in the mirror's thread.

Each transaction advances the applied index from the value that this server expects, so a COMMIT
whose answer was lost is never repeated. A session holds the schema's lock, so when the schema is
reopened, that COMMIT has either happened or never will.

The schema is a copy of the server's SQLite tables, which ``source`` reads. ``index`` is the last
Raft log entry that MySQL has.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace

import structlog

from oned.base.errors import StorageError
from oned.raft.timing import NOT_YET
from oned.raft.types import Index
from oned.storage import tables
from oned.storage.levels import Source
from oned.storage.mirror_plan import Server, Task, decide
from oned.storage.mirror_schema import Replica, Schema, SchemaMismatch, Step
from oned.storage.mirror_source import MirrorSource
from oned.storage.mirror_trouble import Trouble

QUIET_SECONDS = 2.0
"""How long tables that someone has replaced are left alone, because a dump may still be loading."""

_HAVE_ROWS = "SELECT " + ", ".join(f"EXISTS (SELECT 1 FROM {name})" for name in tables.REPLICATED)  # noqa: S608

_log = structlog.get_logger()


class Copier:
    """The writer of one schema.

    After a ``StorageError`` or ``SchemaMismatch``, call ``detach`` and then ``attach``.

    Attributes:
        index: the last entry that the schema has.
        loaded: what the schema held when this server took it as its content.
        fill_started: when the copy of all tables began, if one is running or has just failed.
        created_at: when MySQL last created a table.
    """

    def __init__(self, schema: Schema, server: Server, now: Callable[[], float]) -> None:
        self._schema = schema
        self._server = server
        self._now = now
        self.index = Index(0)
        self.is_attached = False
        self.loaded: Replica | None = None
        self.fill_started: float | None = None
        self.created_at = NOT_YET
        self._is_connected = False
        self._has_diverged = False
        self._disk = ""
        self._layout: object = None
        self._quiet_at = 0.0

    def attach(self, source: MirrorSource) -> None:
        """Connect, lock the schema, create missing tables, and record this server as the owner.

        This sets ``index``, and copies all tables if the schema cannot catch up from the log. A
        server that has no zone yet copies nothing, and does not take over a schema that has one.

        Raises:
            StorageError: MySQL failed, or the schema is another server's, is being replaced, or
                holds a dump to load.
        """
        schema = self._schema
        name = self._server.name
        if not self._is_connected:
            schema.connect()
            self._is_connected = True
        self._check_layout()
        replica = schema.claim(name, source.describe(None).state.disk)
        if replica == self.loaded:
            replica = None
        local = source.describe(replica)
        local = replace(local, former_disks={*local.former_disks, self._disk})
        task = decide(replica, self._server, local, schema.name)
        state = local.state
        if task is Task.TAKE:
            raise StorageError(Trouble.DUMP.message(f"the schema {schema.name} holds a dump"))
        schema.create_tables(self._note_creation)  # it may lack those of newer levels
        self._layout = schema.layout()
        is_valid = replica is not None and replica.disk == state.disk and not self._has_diverged
        if state.initialised or replica is None or replica.index < 0:
            schema.label(name, state.disk, state.zone_uuid, is_complete=is_valid)
            self._disk = state.disk
            self.loaded = None
        self.index = replica.index if replica and state.initialised else Index(0)
        if replica and replica.was_restored and self.index < state.applied:
            _log.warning(
                "the tables in MySQL were rebuilt or restored, and catch up with one.db",
                schema=schema.name,
                advice="to go back to a dump: stop oned, load it, and move one.db* away",
            )
        if state.initialised and (task is Task.FILL or not is_valid):
            self._fill(source)
        self.is_attached = True

    def _note_creation(self) -> None:
        self.created_at = self._now()

    def detach(self, *, has_diverged: bool = False) -> None:
        """Close the connection. With ``has_diverged``, the next ``attach`` copies all tables."""
        self._has_diverged |= has_diverged
        self.is_attached = self._is_connected = False
        self.fill_started = None
        self._schema.close()

    def advance(self, source: MirrorSource, queued: Sequence[Step]) -> None:
        """Apply the next batch of entries to MySQL, and advance ``index``.

        The batch is ``queued`` if that comes next, and is otherwise read from the log. If the log
        no longer has it, all tables are copied. An entry of the log that SQLite rejected fails in
        MySQL, too, with ``SchemaMismatch``.
        """
        is_next = queued and queued[0].index == self.index + 1
        steps = queued if is_next else source.steps_after(self.index)
        if not steps:
            self._fill(source)
            return
        self._schema.apply(self._disk, self.index, steps)
        self.index = steps[-1].index

    def verify(self, source: MirrorSource) -> None:
        """Check that the schema accepts writes, and was neither replaced nor emptied.

        Raises ``SchemaMismatch`` or ``StorageError`` if not. While the schema has no entries yet,
        only replaced tables are detected.
        """
        self._check_layout()
        if self.index <= 0:
            return
        self._schema.apply(self._disk, self.index, ())
        expected = source.read_at(self.index, lambda here: here.execute(_HAVE_ROWS).fetchone())
        if expected is not None and self._schema.select(_HAVE_ROWS)[0] != expected:
            raise SchemaMismatch("someone else has emptied or filled a table")

    def compare(self, source: MirrorSource, table: str, digest: Callable[[Source], str]) -> None:
        """Raise ``SchemaMismatch`` if ``digest`` gives different results on MySQL and SQLite.

        Nothing is compared unless both are at the same log index.
        """
        expected = source.read_at(self.index, digest)
        if expected is None:
            return
        with closing(self._schema.read(as_bytes=True)) as reading:
            if digest(reading) != expected:
                raise SchemaMismatch(f"the table {table} is not what was written there")

    def _check_layout(self) -> None:
        """Raise ``StorageError`` for ``QUIET_SECONDS`` after tables were dropped or created.

        Such a change by another program also makes the next ``attach`` copy all tables.
        """
        if self._layout is not None and (layout := self._schema.layout()) != self._layout:
            self._layout = layout
            self._has_diverged = True
            self._quiet_at = self._now() + QUIET_SECONDS
        if self._now() < self._quiet_at:
            raise StorageError(
                Trouble.REFILL.message(f"someone replaces the tables of {self._schema.name}")
            )

    def _fill(self, source: MirrorSource) -> None:
        """Replace all rows in MySQL with SQLite's, and set ``index`` to their log index."""
        self.fill_started = self._now()
        with source.content(self._server.name) as (replica, content):
            try:
                self._schema.fill(replica, content)
            except SchemaMismatch as error:
                raise StorageError(
                    Trouble.ALTERED.message(f"{self._schema.name} does not take a row: {error}")
                ) from error
        self.index = replica.index
        self._disk = replica.disk
        self._has_diverged = False
        self.fill_started = None
        _log.info("the tables in MySQL were filled", schema=self._schema.name, up_to=self.index)
