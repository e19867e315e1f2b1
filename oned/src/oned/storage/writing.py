"""Writes to a store's database: the log, the application of its entries, and checkpoints."""

import threading
from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from oned.base.clock_and_rng import Sources
from oned.base.errors import (
    DatabaseFailed,
    StorageError,
)
from oned.model.tables import at_rest
from oned.raft.types import Entry
from oned.raft.writes import Write
from oned.storage import levels, records, server_state
from oned.storage.applying import Applied, PartlyApplied, apply_entry, insert_records
from oned.storage.digests import ReadBack
from oned.storage.durability_note import Note, NoteFile
from oned.storage.engine import (
    CHECKPOINT_BYTES,
    DriverError,
    translated,
)
from oned.storage.inspection import Frozen
from oned.storage.mirror import Mirror
from oned.storage.mirror_schema import Step
from oned.storage.reading import Reading
from oned.storage.server_state import ServerState

PAGE = 4096
"""The unit in which the write-ahead log grows."""

ATTRIBUTES = "system_attributes"


def _failure(error: BaseException) -> StorageError:
    """Convert the error of a write or sync into a ``DatabaseFailed``, or a more specific error.

    The statements here are fixed, so if SQLite rejects one, the file is at fault.
    """
    storage_error = translated(error, "write the database")
    return (
        storage_error
        if type(storage_error) is not StorageError
        else DatabaseFailed(str(storage_error))
    )


class Writing(Reading):
    """The part of a store that runs transactions and makes them durable."""

    followed: frozenset[str]
    table_versions: Counter[str]
    _sources: Sources
    _mirror: Mirror | None
    _note_file: NoteFile
    _unapplied: deque[Entry]
    _wal_bytes: int
    """Bytes written since the last checkpoint began."""
    _has_other_voters: bool
    """Whether other servers vote in the zone."""

    @contextmanager
    def _transaction(self, *, sync: bool = True) -> Iterator[None]:
        """Run the block in a write transaction under the writer's lock, and commit it.

        With ``sync``, also make it durable. An error rolls it back if it is uncommitted, and clears
        the row cache. SQLite and OS errors are raised as ``StorageError``.
        """
        self._writer_lock.acquire()
        try:
            self._writer.execute("BEGIN IMMEDIATE")
            yield
            self._writer.execute("COMMIT")
            if sync:
                self._engine.sync()
        except BaseException as error:
            self._recent.clear()
            with suppress(DriverError):
                if self._writer.in_transaction:
                    self._writer.execute("ROLLBACK")
            if isinstance(error, DriverError | OSError):
                raise _failure(error) from error
            raise
        finally:
            self._writer_lock.release()

    def write(self, write: Write) -> Applied:
        """Store a Raft write's vote and entries, apply committed ones, and return what changed.

        This is one transaction. It is visible immediately, and durable after the next ``sync``.

        Raises:
            DatabaseFailed: the database cannot be written.
            DatabaseDamaged: it is corrupt.
            NewerRelease: a committed statement needs a table or column that this server lacks.
            Nondeterminism: a committed statement fails for another reason than a constraint.
        """
        self._recent.thread = threading.get_ident()
        try:
            return self._write(write, uses_savepoints=False)
        except PartlyApplied:
            return self._write(write, uses_savepoints=True)

    def _write(self, write: Write, *, uses_savepoints: bool) -> Applied:
        """Store and apply the entries of a write in one transaction, and return what changed.

        A savepoint copies every page that its entry changes, and entries are hardly ever rejected.
        Without savepoints, a rejection rolls everything back and raises ``PartlyApplied``.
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
                rows = [records.row(entry, now) for entry in write.entries]
                self._writer.executemany(records.INSERT, rows)
                pending.extend(write.entries)
            if write.apply_to > before.applied:
                while pending and pending[0].index <= write.apply_to:
                    entry = pending.popleft()
                    statements = apply_entry(
                        self._writer,
                        entry,
                        self.followed,
                        applied,
                        self._recent,
                        uses_savepoint=uses_savepoints,
                    )
                    size += len(entry.data) + PAGE
                    if self._mirror is not None:
                        steps.append(Step.of(entry, statements))
                insert_records(self._writer, applied)
                self._writer.execute(records.MARK_APPLIED, (before.applied, write.apply_to))
                after = after._replace(applied=write.apply_to)
                if ATTRIBUTES in applied.tables:
                    after = self._with_level(after)
            after = self._save(after)
        self.state = after
        self._unapplied = pending
        if self._mirror is not None and steps:
            self._mirror.add(steps)
        self._wal_bytes += size
        self._track_log(write)
        self.table_versions.update(applied.tables)
        applied.rows = self.credentials.decrypted_changes(applied.rows)
        return applied

    def _track_log(self, write: Write) -> None:
        """After ``write`` is committed, update the in-memory summary of the log.

        This also updates the bytes written since the last checkpoint, and whether the zone has
        other voters.
        """
        if write.truncate_from is not None:
            self._outline.truncate(write.truncate_from)
        may_change_voters = write.truncate_from is not None
        for entry in write.entries:
            size = len(entry.data)
            has_configuration = entry.configuration is not None
            may_change_voters |= has_configuration
            self._outline.append(entry.index, size, has_configuration=has_configuration)
            self._wal_bytes += size
        if may_change_voters:
            self._has_other_voters = self._others_vote()

    def sync(self) -> None:
        """Make all writes durable.

        Raises:
            DatabaseFailed: it is unknown which writes are durable.
        """
        try:
            self._engine.sync()
        except OSError as error:
            raise _failure(error) from error
        self._note()

    @property
    def must_sync_applied(self) -> bool:
        """Always False: a write that only applies entries needs no ``sync``. Kept for callers."""
        return False

    @property
    def mirror(self) -> Mirror | None:
        """The copy in MySQL, if this server has one."""
        return self._mirror

    def _note(self) -> None:
        """Record the number of synced writes in the durability note, a file beside the database.

        Nothing is written until the database holds a zone.
        """
        state = self.state
        if state.initialised:
            # Until then, keep the previous database's note, which proves that one existed.
            self._note_file.write(Note(state.disk, state.writes, self._has_other_voters))

    def _with_level(self, after: ServerState) -> ServerState:
        """Return a copy of the state ``after`` with the zone level (format version) now in the
        tables.

        The current transaction may have changed that level. It may also have changed the
        protection of credentials or their key, so those are reloaded before any reader needs them.
        """
        if self.credentials.follow(Frozen(self._writer)):
            self.table_versions.update(at_rest.TABLES)
        return after._replace(level=levels.level(self._writer))

    def _save(self, after: ServerState) -> ServerState:
        """Store the changed fields of ``after`` in the current transaction, and count the write.

        Return the state as saved. The caller assigns it to ``self.state``.
        """
        after = after._replace(writes=self.state.writes + 1)
        return server_state.save(self._writer, self.state, after)

    @property
    def wants_checkpoint(self) -> bool:
        """Whether the write-ahead log has grown enough for a ``checkpoint``."""
        return self._wal_bytes > CHECKPOINT_BYTES

    @property
    def is_nearly_checkpointed(self) -> bool:
        """Whether little was written since the last checkpoint began."""
        return self._wal_bytes <= CHECKPOINT_BYTES // 8

    def checkpoint(self) -> bool:
        """Copy the write-ahead log into the database file. Writes may continue meanwhile.

        Returns:
            False if a reader's snapshot kept some of it from being copied.

        Raises:
            DatabaseFailed: the database cannot be written.
        """
        self._wal_bytes = 0
        try:
            is_complete = self._engine.checkpoint()
        except (DriverError, OSError) as error:
            raise _failure(error) from error
        self._note_file.sync()
        return is_complete

    def rewind(self) -> None:
        """Finish a checkpoint, and restart the write-ahead log unless a reader prevents that.

        Nothing else may write meanwhile.

        Raises:
            DatabaseFailed: the database cannot be written.
        """
        if self.checkpoint():
            # The next commit syncs the log's header, so it should not run on the event loop.
            with self._transaction(sync=False):
                after = self._save(self.state)
            self.state = after

    def read_back(self) -> ReadBack:
        """Open the current tables for verification, bypassing the row cache and SQLite's cache.

        Raises:
            StorageError: the database cannot be read.
        """
        try:
            compare = None if self._mirror is None else self._mirror.compare
            return ReadBack(self._engine.read_back(), self._engine.forget_cache, compare)
        except DriverError as error:
            raise translated(error, "read the database back") from error

    def _others_vote(self) -> bool:
        """Return True if the latest Raft configuration has a voter other than this server."""
        configuration = self.configurations()[-1][1]
        return bool(configuration.voters - {self.state.server_id})
