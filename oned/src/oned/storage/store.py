"""The database of one server: log, tables and what it must not forget, kept in step.

A write is one transaction: hard state, log, application of what is committed, and the
applied index. So a crash leaves all of it or none, and replay is exactly once.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import structlog

from oned.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    StorageError,
)
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, HardState, Index, ServerId
from oned.raft.writes import Write
from oned.sources import SYSTEM, Sources
from oned.storage import durability_note, levels, records, server_state, snapshot, tables
from oned.storage.applying import Applied, apply_entry
from oned.storage.digests import ReadBack
from oned.storage.durability_note import Note, NoteFile
from oned.storage.engine import (
    CHECKPOINT_BYTES,
    DriverError,
    Engine,
    SQLiteEngine,
    translated,
)
from oned.storage.log_outline import LogOutline
from oned.storage.mirror import Mirror
from oned.storage.mirror_schema import Step
from oned.storage.reading import Reading
from oned.storage.server_state import ServerState

BOOTSTRAP_INDEX = Index(1)
"""A new zone counts as a snapshot that ends here: it is in no log, so others must be sent it."""

PAGE = 4096
"""The unit in which the write-ahead log grows."""

PURGE_BYTES = 2 << 20
"""Bytes of large records that end one step of a purge.

Deleting costs as much as writing: SQLite follows each record's pages, and may zero them.
"""

ATTRIBUTES = "system_attributes"

_log = structlog.get_logger()

_REPLICATED = frozenset(tables.REPLICATED)


def _failure(error: BaseException) -> StorageError:
    """A write that was not made, or a sync of which nobody knows how far it got.

    Whatever SQLite finds wrong with a statement of ours here is wrong with the file.
    """
    found = translated(error, "write the database")
    return found if type(found) is not StorageError else DatabaseFailed(str(found))


class Store(Reading):
    """The only writer of one database.

    What writes is called by one thread at a time; ``rows``, ``entries`` and ``term_at`` read
    through a connection of their own.

    Raises:
        StorageError: another daemon uses it.
        DatabaseFailed: the disk refuses it; it may do later.
        DatabaseDamaged: it does not hold what was written to it.

    Attributes:
        replaces: a database was here before that held a zone, or part of one.
        followed: tables of which ``write`` reports each changed row.
    """

    def __init__(
        self,
        path: Path,
        mirror: Mirror | None = None,
        *,
        sources: Sources = SYSTEM,
        engine: Callable[[Path], Engine] = SQLiteEngine,
    ) -> None:
        self._sources = sources
        self._new_engine = engine
        self.path = path
        self._mirror = mirror
        self.table_versions: Counter[str] = Counter()
        self.followed: frozenset[str] = frozenset()
        self.trouble = lambda _error: None
        self._open()

    def _open(self) -> None:
        self._ahead = 0
        self._must_sync = True
        self._engine = self._new_engine(self.path)
        self._note_file = NoteFile(self.path)
        try:
            if self._mirror is not None:
                self._mirror.connect()  # first: it may be tried many times
            self._writer = self._engine.open()
            self._reader = self._engine.connect()
            self._spare = []
            self.state = server_state.load(self._writer, self._sources)
            self._look_through(self._note_file.previous)
            # What cannot be written is not open. And what was read is on the disk from here on.
            with self._transaction():
                self.state = self._save(self.state)
            self.checkpoint()  # nor is what can be written ahead, but has no place to go
            self._settle_mirror()
        except BaseException as error:
            self.abandon()
            if isinstance(error, DriverError | OSError):
                raise translated(error, f"open the database {self.path}") from error
            raise
        self._note()
        self._note_file.sync()

    def _settle_mirror(self) -> None:
        """Have the tables outside be those that are here; or the other way round, once."""
        if self._mirror is None:
            return
        is_fresh = self._note_file.previous is None
        if self._mirror.settle(
            self._engine.connect, self.state, others=self._others, fresh=is_fresh
        ):
            with TemporaryDirectory(prefix=".restore-", dir=self.path.parent) as directory:
                path = Path(directory) / "content"
                self._mirror.export(path)
                header = self.install(path)
            _log.info("a dump in MySQL is taken for this server's content", up_to=header.index)

    def _content_replaced(self, after: ServerState) -> None:
        """Other content than before is committed, with this state."""
        self.state = after
        self._others = self._others_vote()
        self.table_versions.update(_REPLICATED)
        if self._mirror is not None:
            self._mirror.fill(self.state)

    def _look_through(self, previous: Note | None) -> None:
        """Make sure that the log is whole, and that nothing is missing at its end."""
        state = self.state
        self.replaces = previous is not None and previous.disk != state.disk
        if previous is not None and previous.disk == state.disk and previous.writes > state.writes:
            raise DatabaseDamaged(
                f"the database {self.path} has lost what was written to it: it ends at write"
                f" {state.writes}, and {previous.writes} was on the disk. If it is an older copy"
                f" that was put here on purpose, remove {self.path}.synced"
            )
        execute, select = self._writer.execute, f"SELECT {records.COLUMNS} FROM logdb"  # noqa: S608
        last, self._outline = records.check(
            execute(f"{select} ORDER BY log_index"), state.base_index
        )
        rows = execute(f"{select} WHERE log_index>? ORDER BY log_index", (state.applied,))
        self._unapplied = deque(records.look_through(rows, state.applied))
        if last < state.applied:
            raise DatabaseDamaged(f"log entry {state.applied} is applied, and is missing")
        self._others = self._others_vote()

    def _others_vote(self) -> bool:
        configuration = self.configurations()[-1][1]
        return bool(configuration.voters - {self.state.server_id})

    def close(self) -> None:
        """Close it; harmless when it was done before."""
        if self._mirror is not None:
            self._mirror.close()
        self._engine.close()
        self._note_file.close()

    def abandon(self) -> None:
        """Close a database that has failed: it is left as it is."""
        self._engine.doubtful = True
        self.close()

    def reopen(self, *, put_aside: bool = False, foreign: bool = False) -> None:
        """Begin again from what the disk holds, after ``abandon``.

        Args:
            put_aside: not from this database, but from a new, empty one with a new identity.
            foreign: it was not the zone's: it is kept for good, and others have what is.

        Raises:
            StorageError: as the constructor does; it can be tried again.
        """
        if put_aside:
            self.put_aside(self.path, foreign=foreign, engine=self._new_engine)
        self._open()
        self.table_versions.update(_REPLICATED)

    @staticmethod
    def put_aside(
        path: Path, *, foreign: bool = False, engine: Callable[[Path], Engine] = SQLiteEngine
    ) -> Path:
        """Give a closed database that is not to be used any more another name, and tell it."""
        if foreign:
            # A server that ends before it was sent a copy must not begin a zone of its own.
            note = NoteFile(path)
            note.write(Note("", 0, others=True))
            note.sync()
            note.close()
        return engine(path).put_aside(foreign=foreign)

    @staticmethod
    def others_vote(path: Path) -> bool:
        """Whether other servers vote in the zone of a database that may be unreadable.

        They have what it held then, so that it can be replaced. When nobody knows: no.
        """
        note = durability_note.read(path)
        return note is not None and note.others

    # --- writing -------------------------------------------------------------------

    @contextmanager
    def _transaction(self, *, sync: bool = True) -> Iterator[None]:
        try:
            self._writer.execute("BEGIN IMMEDIATE")
            yield
            self._writer.execute("COMMIT")
            if sync:
                self._engine.sync()
        except BaseException as error:
            with suppress(DriverError):
                if self._writer.in_transaction:
                    self._writer.execute("ROLLBACK")
            if isinstance(error, DriverError | OSError):
                raise _failure(error) from error
            raise

    def write(self, write: Write) -> Applied:
        """Carry out one write of the core; all of it or, when it raises, nothing.

        It is visible at once, and durable after the next ``sync``.

        Raises:
            DatabaseFailed: the database cannot be written.
            DatabaseDamaged: it is not what was written to it.
            NewerRelease: a committed statement is not for the tables of this release.
            Nondeterminism: a committed statement fails here, by no fault of its tables.
        """
        applied = Applied()
        steps: list[Step] = []
        before = self.state
        after = before if write.hard_state is None else before.with_hard_state(write.hard_state)
        pending = deque(self._unapplied)
        size = 2 * PAGE  # the server's state, and the end of the log
        with self._transaction(sync=False):
            if write.truncate_from is not None:
                self._writer.execute("DELETE FROM logdb WHERE log_index>=?", (write.truncate_from,))
                while pending and pending[-1].index >= write.truncate_from:
                    pending.pop()
            if write.entries:
                now = int(self._sources.wall())
                rows = (records.row(entry, now) for entry in write.entries)
                self._writer.executemany(records.INSERT, rows)
                pending.extend(write.entries)
            if write.apply_to > before.applied:
                while pending and pending[0].index <= write.apply_to:
                    entry = pending.popleft()
                    statements = apply_entry(self._writer, entry, self.followed, applied)
                    size += len(entry.data) + PAGE
                    if self._mirror is not None:
                        steps.append(Step(entry.index, entry.term, entry.configuration, statements))
                self._writer.execute(records.MARK_APPLIED, (before.applied, write.apply_to))
                after = after._replace(applied=write.apply_to)
                if ATTRIBUTES in applied.tables:
                    after = self._levelled(after)
            after = self._save(after)
        self.state, self._unapplied = after, pending
        if self._mirror is not None:
            self._must_sync |= write.must_sync
            self._mirror.add(steps)
        self._ahead += size
        self._track_log(write)
        self.table_versions.update(applied.tables)
        return applied

    def _track_log(self, write: Write) -> None:
        """Update what is kept in memory about the log, after a committed write."""
        if write.truncate_from is not None:
            self._outline.truncate(write.truncate_from)
        for entry in write.entries:
            size, has_configuration = len(entry.data), entry.configuration is not None
            self._outline.append(entry.index, size, has_configuration=has_configuration)
            self._ahead += size
        if write.truncate_from is not None or any(e.configuration for e in write.entries):
            self._others = self._others_vote()

    def sync(self) -> None:
        """Return once everything that was written is durable.

        Raises:
            DatabaseFailed: it is not known what is.
        """
        if self._must_sync or self._mirror is None:
            try:
                self._engine.sync()
            except OSError as error:
                raise _failure(error) from error
            self._must_sync = False
            self._note()
        if self._mirror is not None:
            self._mirror.drain()

    @property
    def must_sync_applied(self) -> bool:
        """Whether a write counts only after a ``sync`` if it did nothing but apply entries."""
        return self._mirror is not None

    def _note(self) -> None:
        state = self.state
        if state.initialised:
            # Before that, the note of a former database shows that there was one.
            self._note_file.write(Note(state.disk, state.writes, self._others))

    def _levelled(self, after: ServerState) -> ServerState:
        """The state with the content's level, which the transaction may have changed."""
        return after._replace(level=levels.level(self._writer))

    def _begun(self, after: ServerState) -> ServerState:
        """The same, for a log that begins with what is here."""
        after = self._levelled(after)
        configuration = replace(after.base_configuration, level=after.level)
        return after._replace(base_configuration=configuration)

    def _save(self, after: ServerState) -> ServerState:
        """Write the fields that differ, inside the transaction that this counts."""
        after = after._replace(writes=self.state.writes + 1)
        return server_state.save(self._writer, self.state, after)

    @property
    def wants_checkpoint(self) -> bool:
        """Whether so much is written ahead that ``checkpoint`` should be called."""
        return self._ahead > CHECKPOINT_BYTES

    @property
    def is_nearly_checkpointed(self) -> bool:
        """Whether little was written since the last checkpoint began."""
        return self._ahead <= CHECKPOINT_BYTES // 8

    def checkpoint(self) -> bool:
        """Copy the write-ahead log into the database file. Writes may continue meanwhile.

        Returns:
            False if a reader's snapshot kept some of it from being copied.

        Raises:
            DatabaseFailed: the database cannot be written.
        """
        self._ahead = 0
        try:
            whole = self._engine.checkpoint()
        except (DriverError, OSError) as error:
            raise _failure(error) from error
        self._note_file.sync()
        return whole

    def rewind(self) -> None:
        """Finish a checkpoint while nothing else writes, and restart the write-ahead log.

        Raises:
            DatabaseFailed: the database cannot be written.
        """
        if self.checkpoint():
            # The next commit syncs the log's header, so it should not run on the event loop.
            with self._transaction(sync=False):
                after = self._save(self.state)
            self.state = after

    def read_back(self) -> ReadBack:
        """The tables as they are now, for a reader that trusts no memory.

        Raises:
            StorageError: the database cannot be read.
        """
        try:
            compare = None
            if self._mirror is not None:
                compare = partial(self._mirror.compare, read_back=self._engine.read_back)
            return ReadBack(self._engine.read_back(), self._engine.forget_cache, compare)
        except DriverError as error:
            raise translated(error, "read the database back") from error

    def bootstrap(
        self, change: Change, *, zone_uuid: str, server_id: ServerId, configuration: Configuration
    ) -> None:
        """Make a new zone in an empty database.

        Raises:
            StorageError: the database holds a zone already.
        """
        if self.state.initialised:
            raise StorageError(f"the database {self._engine.path} holds a zone already")
        if self._mirror is not None:
            self._mirror.refuse_to_lose()
        after = self.state._replace(
            zone_uuid=zone_uuid,
            server_id=server_id,
            initialised=True,
            applied=BOOTSTRAP_INDEX,
            base_index=BOOTSTRAP_INDEX,
            base_configuration=configuration,
        )
        with self._transaction():
            for statement in change.statements:
                self._writer.execute(statement.sql, statement.parameters)
            after = self._save(self._begun(after))
        self._content_replaced(after)

    def apply_all(self) -> None:
        """Apply every entry of the log, committed or not: nothing but this server is left."""
        last, _ = self.last()
        if last > self.state.applied:
            self.write(Write(None, None, (), last, ()))

    def force_bootstrap(
        self, change: Change, *, zone_uuid: str, server_id: ServerId, configuration: Configuration
    ) -> None:
        """Make a zone of its own of the content that is here, with these servers alone.

        The log ends: it holds who the servers were. All of it must be applied. The term is no lower
        than that of the last entry, which a backup brings along: logs are compared by their last
        terms, so that entries of a lower one would count for less than their absence. The disk's
        identity is the one that the configuration has for this server.
        """
        last, term = self.last()
        assert last == self.state.applied, f"entry {last} is not applied, {self.state.applied}"
        before = self.state
        if term > before.term:
            before = before.with_hard_state(HardState(term, server_id))
        server = configuration.get(server_id)
        after = before._replace(
            disk=before.disk if server is None else server.disk,
            zone_uuid=zone_uuid,
            server_id=server_id,
            base_index=last,
            base_term=term,
            base_configuration=configuration,
        )
        with self._transaction():
            self._writer.execute("DELETE FROM logdb")
            self._outline = LogOutline()
            for statement in change.statements:
                self._writer.execute(statement.sql, statement.parameters)
            after = self._save(self._begun(after))
        self._content_replaced(after)

    def adopt(self, *, zone_uuid: str, server_id: ServerId, hard_state: HardState) -> None:
        """Become the server that the zone's leader says this is.

        The leader's term is kept as one in which this server has voted for it: whatever
        this server promised under its former identity, it will not promise again.
        """
        newer = hard_state.term >= self.state.term
        after = (self.state.with_hard_state(hard_state) if newer else self.state)._replace(
            zone_uuid=zone_uuid,
            server_id=server_id,
        )
        with self._transaction():
            after = self._save(after)
        self.state = after
        if self._mirror is not None:
            self._mirror.rename(after)

    def retained(self, retention: int) -> int:
        """How many applied records to keep: ``retention``, or fewer if they are large."""
        excess = self._outline.last_excess()
        return retention if excess is None else min(retention, max(self.state.applied - excess, 1))

    @property
    def large_record_bytes(self) -> int:
        return self._outline.size

    @property
    def wants_purge(self) -> bool:
        """Whether large records fill the log, so that ``purge`` should not wait for its time."""
        return self._outline.is_overfull

    def has_records_beyond(self, retention: int) -> bool:
        """Whether ``purge`` would find anything to delete."""
        return self.state.applied - retention > self.state.base_index

    def purge_target(self, *, retention: int, limit: int) -> Index | None:
        """Return the last record that ``purge`` would delete now, if any."""
        target = Index(min(self.state.applied - retention, self.state.base_index + limit))
        target = min(target, self._outline.index_at(PURGE_BYTES) or target)
        return target if target > self.state.base_index else None

    def purge(self, *, retention: int, limit: int) -> Index | None:
        """Delete the oldest applied records beyond ``retention``, up to ``limit`` or PURGE_BYTES.

        Returns:
            The new base index, or None when there was nothing to delete.
        """
        target = self.purge_target(retention=retention, limit=limit)
        if target is None:
            return None
        term = self.term_at(target)
        configuration = [each for index, each in self.configurations() if index <= target][-1]
        after = self.state._replace(
            base_index=target, base_term=term, base_configuration=configuration
        )
        with self._transaction(sync=False):
            deleted = self._writer.execute(
                "DELETE FROM logdb WHERE log_index<=?", (target,)
            ).rowcount
            after = self._save(after)
        self.state = after
        self._ahead += self._outline.compact(target) + deleted * PAGE // 4
        return target

    # --- snapshots -----------------------------------------------------------------

    def install(self, path: Path) -> snapshot.Header:
        """Replace log and tables by the snapshot in ``path``, in one transaction.

        Raises:
            StorageError: it is damaged, or of another zone; nothing has changed.
        """
        before = self.state
        with self._transaction():
            header = snapshot.restore(self._writer, path)
            if before.zone_uuid and header.zone_uuid != before.zone_uuid:
                raise StorageError(f"the snapshot is of zone {header.zone_uuid}")
            if header.index < before.applied:
                raise StorageError(f"entry {before.applied} is applied here already")
            # Entries behind the snapshot may have been acknowledged: they stay if the logs agree
            # at its end (paper, figure 13).
            end = (header.index, header.term)
            agrees = (
                end == (before.base_index, before.base_term)
                or self._writer.execute(
                    "SELECT 1 FROM logdb WHERE log_index=? AND term=?", end
                ).fetchone()
            )
            self._writer.execute(
                "DELETE FROM logdb WHERE log_index<=?" if agrees else "DELETE FROM logdb",
                (header.index,) if agrees else (),
            )
            after = before._replace(
                zone_uuid=header.zone_uuid,
                initialised=True,
                applied=header.index,
                base_index=header.index,
                base_term=header.term,
                base_configuration=header.configuration,
            )
            after = self._save(self._levelled(after))
        kept = [e for e in self._unapplied if e.index > header.index] if agrees else []
        self._unapplied = deque(kept)
        if agrees:
            self._outline.compact(header.index)
        else:
            self._outline = LogOutline()
        self._ahead += CHECKPOINT_BYTES
        self._content_replaced(after)
        return header
