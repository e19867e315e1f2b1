"""One server's database, which keeps the log, the tables and the Raft state consistent.

A write is one transaction: hard state, log entries, committed changes to the tables, and the
applied index. A crash keeps all of it or none, so each entry is applied exactly once.

This module opens and closes it. The rest is in ``reading``, ``writing``, ``purging`` and
``replacing``.
"""

import threading
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import structlog

from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFull,
    StorageError,
)
from oned.model.pools.encryption import AttributeCipher
from oned.storage import durability_note, records, server_state, tables
from oned.storage.credentials import Credentials
from oned.storage.durability_note import Note, NoteFile
from oned.storage.engine import (
    DriverError,
    Engine,
    ReadOnlyEngine,
    SQLiteEngine,
    translated,
)
from oned.storage.inspection import Frozen
from oned.storage.mirror import START_SECONDS, Mirror
from oned.storage.purging import PURGE_BYTES, Purging
from oned.storage.recent_rows import RecentRows
from oned.storage.replacing import BOOTSTRAP_INDEX, Replacing
from oned.storage.scratch import scratch_directory

__all__ = ["BOOTSTRAP_INDEX", "PURGE_BYTES", "Store"]

_log = structlog.get_logger()


class Store(Purging, Replacing):
    """The only writer of one database.

    Only one thread at a time may call the methods that write. ``rows``, ``entries`` and ``term_at``
    read on a separate connection.

    Raises:
        StorageError: another daemon uses it.
        DatabaseFailed: an I/O error, which may be temporary.
        DatabaseDamaged: it is corrupt.

    Attributes:
        replaces: another database at this path held a zone, or part of one.
        was_here: this database was opened at this path before.
        full: why a database that was opened with ``reads_if_full`` is read-only, or None.
        followed: tables of which ``write`` reports each changed row.
    """

    def __init__(
        self,
        path: Path,
        mirror: Mirror | None = None,
        *,
        sources: Sources = SYSTEM,
        engine: Callable[[Path], Engine] = SQLiteEngine,
        reads_if_full: bool = False,
    ) -> None:
        """Open or create the database at ``path``, and start the MySQL mirror, if there is one.

        A database that never had a zone may first load its tables from MySQL. Raises
        ``StorageError`` if the database is in use, unreadable or corrupt. On a full disk,
        ``reads_if_full`` opens a database that has a zone read-only, for good.
        """
        self._sources = sources
        self._new_engine = engine
        self._writer_lock = threading.Lock()
        self.path = path
        self._mirror = mirror
        self.table_versions = Counter(dict.fromkeys(tables.REPLICATED, 0))
        self.followed: frozenset[str] = frozenset()
        self.credentials = Credentials()
        self.trouble = lambda _error: None
        self.full: DatabaseFull | None = None
        try:
            self._open()
        except DatabaseFull as error:
            if not (reads_if_full and self._open_read_only()):
                raise
            self.full = error
            return
        if mirror is not None:
            try:
                self._load_dump(mirror)
            except BaseException:
                self.abandon()
                raise
            mirror.start(path, self.state.applied)
            mirror.flush(START_SECONDS)

    def _open(self) -> None:
        """Open the connections, load the state, verify the log, and test that writes work.

        On any error, close the database again. SQLite and OS errors are raised as ``StorageError``.
        """
        self._load(self._new_engine(self.path))
        try:
            self._prove_writable()
        except BaseException:
            self.abandon()
            raise

    def _open_read_only(self) -> bool:
        """Open the database without writing to its disk. Return False unless it has a zone."""
        with suppress(StorageError):
            self._load(ReadOnlyEngine(self.path))
            if self.state.initialised:
                return True
            self.abandon()
        return False

    def _load(self, engine: Engine) -> None:
        """Open the connections of ``engine``, load the state, and verify the log.

        On any error, close the database again. SQLite and OS errors are raised as ``StorageError``.
        """
        self._wal_bytes = 0
        self._recent = RecentRows()
        self._engine = engine
        self._note_file = NoteFile(self.path)
        try:
            writer = engine.open()
            with self._writer_lock:
                self._writer = writer
                self._reader = engine.connect()
                self._spare = []
                self.state = server_state.load(writer, self._sources)
                self.credentials.follow(Frozen(writer))
                self._verify_log(self._note_file.previous)
        except BaseException as error:
            self.abandon()
            if isinstance(error, DriverError | OSError):
                raise translated(error, f"open the database {self.path}") from error
            raise

    def _prove_writable(self) -> None:
        """Write to the write-ahead log and the main file, and make all that was read durable."""
        with self._transaction():
            saved = self._save(self.state)
            # A change of the credentials' protection may have been rolled back.
            if self.credentials.follow(Frozen(self._writer)):
                self.table_versions.update(tables.REPLICATED.keys())
        self.state = saved
        self.checkpoint()
        self._note()
        self._note_file.sync()

    def resume(self) -> bool:
        """Test whether a full disk has room again. Reads go on meanwhile.

        Returns:
            True if writes may continue. False if the database must be opened again first, because
            it is read-only or closed, or a sync has failed.

        Raises:
            DatabaseFull: there is no room yet.
            StorageError: the database has failed in another way.
        """
        if not self._engine.has_failed:
            self._prove_writable()
            return True
        try:
            self._engine.require_room()
        except OSError as error:
            raise translated(error, "write the database") from error
        return False

    def _load_dump(self, mirror: Mirror) -> None:
        """Copy the zone's tables from MySQL into this database, if ``Mirror.check_start`` says so.

        That applies only to a database that never had a zone. The usual case is a dump that was
        restored into MySQL.
        """
        replica = mirror.check_start(self.path)
        if replica is None:
            return
        try:
            with scratch_directory(self.path.parent) as directory:
                path = Path(directory) / "content"
                mirror.export(replica, path)
                self.install(path)
        except OSError as error:
            raise translated(error, f"load the tables in MySQL into {self.path}") from error
        self.sync()
        _log.info("a dump in MySQL is taken for this server's content", up_to=replica.index)

    def _verify_log(self, previous: Note | None) -> None:
        """Verify the log's checksums, and load a summary of it and its unapplied entries into
        memory.

        ``previous`` is the record of the last sync at this path, which reveals lost writes. If
        there is one, ``self.was_here`` is set if it came from this database, and ``self.replaces``
        if from another.

        Raises:
            DatabaseDamaged: an entry is corrupt or missing, or synced writes are lost.
        """
        state = self.state
        self.replaces = previous is not None and previous.disk != state.disk
        self.was_here = previous is not None and not self.replaces
        if previous is not None and previous.disk == state.disk and previous.writes > state.writes:
            raise DatabaseDamaged(
                f"the database {self.path} has lost what was written to it: it ends at write"
                f" {state.writes}, and {previous.writes} was on the disk. If it is an older copy"
                f" that was put here on purpose, remove {self.path}.synced"
            )
        execute = self._writer.execute
        select = f"SELECT {records.COLUMNS} FROM logdb"  # noqa: S608
        last, self._outline = records.check(
            execute(f"{select} ORDER BY log_index"), state.base_index
        )
        rows = execute(f"{select} WHERE log_index>? ORDER BY log_index", (state.applied,))
        self._unapplied = deque(records.look_through(rows, state.applied))
        if last < state.applied:
            raise DatabaseDamaged(f"log entry {state.applied} is applied, and is missing")
        self._has_other_voters = self._others_vote()

    def offer_key(self, key: AttributeCipher | None) -> bool:
        """Use ``key`` for credentials if it is the zone's. Return True if that one was missing.

        In that case, all caches of the tables are invalidated.
        """
        if is_recovered := self.credentials.offer(key):
            self.table_versions.update(tables.REPLICATED.keys())
        return is_recovered

    def close(self) -> None:
        """Close the database. Idempotent."""
        self._recent = RecentRows()
        if self._mirror is not None:
            self._mirror.close()
        with self._writer_lock:
            self._engine.close()
        self._note_file.close()

    def abandon(self) -> None:
        """Close a failed database without checkpointing it."""
        self._engine.has_failed = True
        if self._mirror is not None:
            self._mirror.stop()
        self.close()

    def reopen(self, *, put_aside: bool = False, foreign: bool = False) -> None:
        """Open the database again from disk, after ``abandon``.

        Args:
            put_aside: rename this database, and start an empty one with a new disk ID.
            foreign: its content was not the zone's. It is never deleted, and other servers have the
                right content.

        Raises:
            StorageError: as from the constructor. The call may be retried.
        """
        if put_aside:
            self.put_aside(self.path, foreign=foreign, engine=self._new_engine)
        self._open()
        self.table_versions.update(tables.REPLICATED.keys())
        if self._mirror is not None:
            self._mirror.start(self.path, self.state.applied)

    @staticmethod
    def put_aside(
        path: Path, *, foreign: bool = False, engine: Callable[[Path], Engine] = SQLiteEngine
    ) -> Path:
        """Rename a closed database that will not be used again, and return its new path.

        Damaged databases that were renamed earlier are deleted, except for the newest few.
        ``foreign`` means that the data was not the zone's. Such a database is never deleted, and a
        file beside ``path`` records that other servers have the zone, so that a restart does not
        bootstrap a new one.
        """
        if foreign:
            # If the server restarts before it gets a snapshot, it must not bootstrap a new zone.
            note = NoteFile(path)
            note.write(Note("", 0, others=True))
            note.sync()
            note.close()
        return engine(path).put_aside(foreign=foreign)

    @staticmethod
    def others_vote(path: Path) -> bool:
        """Whether other servers vote in the zone of a database that may be unreadable.

        If so, they have its content, and it can be replaced. False if this is unknown.
        """
        note = durability_note.read(path)
        return note is not None and note.others
