"""The SQLite files of a database: locking, connections, syncs, checkpoints and errors.

The simulator replaces ``Engine``. For MySQL, see ``oned.storage.mirror``.
"""

import contextlib
import errno
import fcntl
import os
import secrets
import sqlite3
import struct
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Protocol

from oned.base.errors import DatabaseDamaged, DatabaseFailed, DatabaseFull, StorageError
from oned.storage import tables
from oned.storage.connections import SharedConnection, connect_read_only, lacks_index
from oned.storage.read_back import ReadBackPool

STATEMENT_CACHE = 512
"""Prepared statements cached per connection. There are few, and they repeat."""

BUSY_SECONDS = 5.0
"""How long a statement waits for another process that holds the database (a backup tool)."""

CHECKPOINT_BYTES = 8 << 20
"""The amount of writes after which a checkpoint is due."""

WAL_BYTES = 2 * CHECKPOINT_BYTES
"""The preallocated size of the write-ahead log, with room for writes during a checkpoint."""

ROOM_BYTES = 2 * WAL_BYTES
"""The free space from which a database that had to be closed on a full disk is opened again."""

REFRESH_BYTES = 16 << 20
"""Bytes of the database file that are dropped from the page cache at a time."""

RejectedByTables = sqlite3.IntegrityError
"""Raised when a statement violates a constraint, which happens on every server alike."""

DriverError = sqlite3.Error

FILES = ("-shm", "-wal", "")
"""The suffixes of a database's files. The main file comes last."""

COPIES_KEPT = 3
"""How many damaged databases are kept. Older ones are deleted, or they would fill the disk."""

_BLOCK_BYTES = 1 << 20
_SHARED_LOCK = (0x40000002, 510)
"""The offset and length of SQLite's shared lock in a database file (sqlite.org/fileformat2)."""

_NO_SPACE = (errno.ENOSPC, errno.EDQUOT)
_BAD_PATH = (errno.EACCES, errno.EEXIST, errno.EISDIR, errno.ENOENT, errno.ENOTDIR, errno.EPERM)
"""Errors for a wrong or forbidden path. They are permanent, so there is no point in retrying."""

_DAMAGE = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
_BY_STATEMENT = (
    *(sqlite3.SQLITE_ERROR, sqlite3.SQLITE_TOOBIG, sqlite3.SQLITE_CONSTRAINT),
    *(sqlite3.SQLITE_MISMATCH, sqlite3.SQLITE_MISUSE, sqlite3.SQLITE_RANGE),
)

_sync_data: Callable[[int], None] = getattr(os, "fdatasync", os.fsync)


def _code(error: BaseException) -> int | None:
    """Return SQLite's primary result code, or None if Python raised the error itself."""
    code = getattr(error, "sqlite_errorcode", None)
    return None if code is None else code & 0xFF


def is_by_statement(error: BaseException) -> bool:
    """Whether the statement caused the error, rather than the disk."""
    return _code(error) in (None, *_BY_STATEMENT)


def is_by_schema(error: BaseException) -> bool:
    """Return True for SQLite's generic ``SQLITE_ERROR``, which is taken to mean a missing table
    or column.
    """
    return _code(error) == sqlite3.SQLITE_ERROR


def translated(error: BaseException, doing: str) -> StorageError:
    """Convert a driver or OS error into a ``StorageError``. ``doing`` names what failed."""
    text = f"cannot {doing}: {error}"
    code = _code(error)
    lacks_space = isinstance(error, OSError) and error.errno in _NO_SPACE
    if code == sqlite3.SQLITE_FULL or lacks_space or lacks_index(error):
        return DatabaseFull(text)
    # SQLite does not validate UTF-8, so only the driver reports corrupt text.
    if code in _DAMAGE or "decode to UTF-8" in str(error):
        return DatabaseDamaged(text)
    if isinstance(error, OSError) and error.errno in _BAD_PATH:
        return StorageError(text)
    if isinstance(error, OSError) or not is_by_statement(error):
        return DatabaseFailed(text)
    return StorageError(text)


def lock(path: Path) -> int:
    """Lock the database at ``path`` exclusively, until the returned descriptor is closed.

    Raises:
        StorageError: another process has it.
    """
    descriptor = os.open(path.with_name(f"{path.name}.lock"), os.O_RDWR | os.O_CREAT, 0o644)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        with contextlib.suppress(OSError):  # The PID is only a hint, and the disk may be full.
            os.ftruncate(descriptor, 0)
            os.write(descriptor, b"%d\n" % os.getpid())
    except BlockingIOError as error:
        os.close(descriptor)
        raise StorageError(f"another oned uses the database {path}") from error
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


def sync_path(path: Path) -> None:
    """Sync a file, or the entries of a directory."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def replacing(path: Path, mode: int = 0o600) -> Iterator[Path]:
    """Yield an empty temporary file, which replaces ``path`` atomically and durably afterwards.

    It is private by default, because backups hold the users' password hashes.
    """
    temporary = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    try:
        os.close(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode))
        yield temporary
        sync_path(temporary)
        temporary.replace(path)
        sync_path(path.parent)
    finally:
        temporary.unlink(missing_ok=True)


class Engine(Protocol):
    """The files of one database. ``SQLiteEngine`` documents the details."""

    path: Path
    has_failed: bool = False

    def open(self) -> SharedConnection:
        """Lock and check the file, create missing tables, and return the writer's connection."""

    def connect(self) -> SharedConnection:
        """Open another connection, which ``close`` closes."""

    def read_back(self) -> sqlite3.Connection:
        """Open a connection with an empty cache at the current state. The caller closes it."""

    def forget_cache(self, *, restart: bool) -> None:
        """Drop the next slice of the database file from the page cache, so that it is read from
        disk again.

        At the end of the file, start over if ``restart`` is set, and otherwise do nothing.
        """

    def sync(self) -> None:
        """Make all committed transactions durable."""

    def checkpoint(self) -> bool:
        """Copy the write-ahead log into the main file.

        Return False if an open reader prevented a part of it from being copied.
        """

    def erase_wal(self) -> bool:
        """Checkpoint and zero the write-ahead log. Return False if a reader is using it."""

    def require_room(self) -> None:
        """Raise ``OSError`` unless the disk has room to open the database for writing."""

    def close(self) -> None: ...
    def put_aside(self, *, foreign: bool = False) -> Path:
        """Rename the closed database, and return its new path.

        Old damaged copies are deleted eventually, but never a ``foreign`` one, whose data was not
        the zone's.
        """


class SQLiteEngine:
    """One SQLite file in WAL mode, locked to one daemon.

    A commit only writes to the page cache, which takes microseconds, so it runs in the caller's
    thread. Only ``sync`` waits for the disk and needs a thread. In WAL mode, a crash can lose only
    the newest transactions, never one in the middle.

    Attributes:
        has_failed: an operation failed, so the write-ahead log may not be on disk. ``close`` must
            then not checkpoint it.
    """

    has_failed = False

    def __init__(self, path: Path) -> None:
        self.path = path
        self._lock = self._wal = self._data = -1
        self._refreshed = 0
        self._connections: list[SharedConnection] = []
        self._closing = threading.Lock()
        self._is_closed = False
        self._read_backs = ReadBackPool(path)

    def open(self) -> SharedConnection:
        """Lock and check the file, create missing tables, and return the writer's connection.

        Everything that can be read afterwards is durable, even if the previous sync failed.

        Raises:
            StorageError: another daemon has locked it.
            DatabaseFailed: an I/O error.
            DatabaseDamaged: the file is not a database, or is corrupt.
        """
        self._is_closed = False
        try:
            return self._open()
        except (sqlite3.Error, OSError) as error:
            self.has_failed = True
            self.close()
            raise translated(error, f"open the database {self.path}") from error
        except StorageError:
            self.has_failed = True
            self.close()
            raise

    def _open(self) -> SharedConnection:
        """Lock, configure and check the database, and return the writer's connection.

        Missing tables are created. After an error, the caller must call ``close``.
        """
        self.path.parent.mkdir(parents=True, exist_ok=True)
        self._lock = lock(self.path)
        self._rewrite_wal()
        writer = self.connect()
        writer.execute("PRAGMA journal_mode=WAL")
        writer.execute("PRAGMA synchronous=NORMAL")
        writer.execute("PRAGMA wal_autocheckpoint=0")
        writer.execute("PRAGMA secure_delete=ON")  # Debian's default: freed space is zeroed.
        writer.execute(f"PRAGMA journal_size_limit={WAL_BYTES}")
        self._checkpointer = self.connect()
        self._checkpointer.execute("PRAGMA synchronous=NORMAL")
        self._watcher = self.connect()
        self._wal = os.open(self._beside("-wal"), os.O_RDWR | os.O_CREAT)
        # Not closed before SQLite's own: closing any descriptor of the file releases all locks that
        # this process has on it (sqlite.org/howtocorrupt, 2.2).
        self._data = os.open(self.path, os.O_RDONLY)
        # This takes 1 to 2 s per gigabyte, less than a snapshot, and keeps a corrupt server from
        # voting.
        (verdict,) = writer.execute("PRAGMA quick_check(1)").fetchone()
        if verdict != "ok":
            raise DatabaseDamaged(f"the database {self.path} is damaged: {verdict}")
        for statement in tables.CREATE:
            writer.execute(statement)
        self._checkpointed_version = self._data_version()
        self._preallocate_wal()
        self._sync_directory()
        return writer

    def _beside(self, suffix: str) -> Path:
        """Return the database's path with ``suffix`` appended, such as ``-wal``."""
        return self.path.with_name(self.path.name + suffix)

    def _rewrite_wal(self) -> None:
        """Rewrite and sync the write-ahead log that a previous process left.

        After a failed sync, the kernel marks pages as clean that never reached the disk, and the
        next sync succeeds without them. Rewriting makes them dirty again. The same bytes go to the
        same offsets, so a torn write is harmless, and SQLite validates the frames by their
        checksums.
        """
        if not self.path.exists() or not self.path.stat().st_size:
            return  # SQLite discards the write-ahead log of an earlier file with this name
        try:
            wal = os.open(self._beside("-wal"), os.O_RDWR)
        except FileNotFoundError:
            return
        try:
            place = 0
            while block := os.pread(wal, _BLOCK_BYTES, place):
                os.pwrite(wal, block, place)
                place += len(block)
            os.fsync(wal)
        finally:
            os.close(wal)

    def _preallocate_wal(self) -> None:
        """Preallocate the write-ahead log.

        A sync that does not change the file's size takes half the time, and the space is still
        there if the disk fills up. SQLite ignores the zeros after the last frame.
        """
        missing = WAL_BYTES - os.fstat(self._wal).st_size
        if missing > 0:
            os.lseek(self._wal, 0, os.SEEK_END)
            os.write(self._wal, bytes(missing))
            os.fsync(self._wal)

    def _sync_directory(self) -> None:
        """Make newly created files survive a crash."""
        sync_path(self.path.parent)

    def connect(self) -> SharedConnection:
        """Open another connection, without implicit transactions. ``close`` closes it.

        Raises:
            DriverError: it cannot be opened, or the engine is closed.
        """
        with self._closing:
            if self._is_closed:
                raise sqlite3.ProgrammingError("the database is closed")
            connection = self._connect(
                timeout=BUSY_SECONDS,
                isolation_level=None,
                check_same_thread=False,
                cached_statements=STATEMENT_CACHE,
            )
            self._connections.append(connection)
        return connection

    def _connect(self, **options: Any) -> SharedConnection:
        return sqlite3.connect(self.path, factory=SharedConnection, **options)

    def require_room(self) -> None:
        """Raise ``OSError`` unless the disk has room for a write-ahead log and its checkpoint."""
        with tempfile.TemporaryFile(dir=self.path.parent) as trial:
            os.write(trial.fileno(), b"\n")
            os.posix_fallocate(trial.fileno(), 0, ROOM_BYTES)
            os.fsync(trial.fileno())

    def read_back(self) -> sqlite3.Connection:
        """Open a connection with an empty cache, pinned to the currently committed state.

        Texts are returned as bytes, because they may be corrupt. The caller must close it soon:
        while it is open, the write-ahead log cannot restart.
        """
        connection = self._read_backs.connect()
        try:
            connection.text_factory = bytes
            connection.execute("BEGIN")
            connection.execute("SELECT 1 FROM raft_state LIMIT 1").fetchone()
        except BaseException:
            connection.close()
            raise
        return connection

    def forget_cache(self, *, restart: bool) -> None:
        """Drop the next slice of the database file from the page cache, and read it ahead again.

        At the end of the file it does nothing until ``restart`` is set. Dropping the whole file at
        once would make calls wait for the disk, on the event loop.
        """
        if self._refreshed >= os.fstat(self._data).st_size:
            if not restart:
                return
            self._refreshed = 0
        start = self._refreshed
        self._refreshed = self._refreshed + REFRESH_BYTES
        os.posix_fadvise(self._data, start, REFRESH_BYTES, os.POSIX_FADV_DONTNEED)
        for offset in range(start, start + REFRESH_BYTES, _BLOCK_BYTES):
            os.posix_fadvise(self._data, offset, _BLOCK_BYTES, os.POSIX_FADV_WILLNEED)

    def sync(self) -> None:
        """Make all committed transactions durable.

        Raises:
            OSError: it is unknown whether they are durable.
        """
        self._sync(self._wal)

    def _sync(self, descriptor: int) -> None:
        """Sync a file's data. On ``OSError``, mark the engine as failed and raise it again."""
        try:
            _sync_data(descriptor)
        except OSError:
            self.has_failed = True
            raise

    def checkpoint(self) -> bool:
        """Copy the write-ahead log into the database file; False if a reader held some back.

        Commits made meanwhile are neither copied nor reported. The log restarts only after a
        complete checkpoint during which nothing was committed.

        Raises:
            OSError: the database file cannot be synced.
        """
        with self._guarding_against_restart():
            result = self._checkpointer.execute("PRAGMA wal_checkpoint(PASSIVE)")
            _, frames, copied = result.fetchone()
        # SQLite syncs only in the last checkpoint before a restart, for which writes have to wait.
        self._sync(self._data)
        return bool(frames == copied)

    @contextlib.contextmanager
    def _guarding_against_restart(self) -> Iterator[None]:
        """Keep the checkpoint in the block safe from a commit that restarts the write-ahead log.

        Before 3.51.3, SQLite may then count the new frames as copied, and lose them (its
        "WAL-reset bug"). Only a log that is copied entirely can restart, so there is no danger
        after a commit since the last checkpoint. Otherwise, hold a read transaction: it prevents
        the restart of a log with uncopied frames, and any copying from a log without them.
        """
        self._watcher.execute("BEGIN")
        try:
            if self._data_version() != self._checkpointed_version:
                self._watcher.rollback()  # A reader would hold back what is committed meanwhile.
            yield
        finally:
            self._watcher.rollback()
            self._checkpointed_version = self._data_version()

    def _data_version(self) -> int:
        """Return a number that differs after each commit."""
        return int(self._watcher.execute("PRAGMA data_version").fetchall()[0][0])

    def erase_wal(self) -> bool:
        """Checkpoint and zero the write-ahead log. Return False if a reader is using it."""
        self._checkpointer.execute("PRAGMA busy_timeout=0")
        is_busy, _, _ = self._checkpointer.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        self._sync(self._data)
        self._preallocate_wal()
        return not is_busy

    def close(self) -> None:
        """Close all connections and files, after the reads in progress. Idempotent."""
        with self._closing:
            self._is_closed = True
        guard = self._take_shared_lock() if self.has_failed and self._connections else -1
        self._read_backs.close()
        while self._connections:
            self._connections.pop().close()
        if guard >= 0:
            os.close(guard)
        for descriptor in (self._data, self._wal, self._lock):
            if descriptor >= 0:
                os.close(descriptor)
        self._wal = self._lock = self._data = -1

    def _take_shared_lock(self) -> int:
        """Take SQLite's shared lock, and return the descriptor whose closing releases it.

        Errors are ignored, and -1 is returned if the file cannot be opened.

        Closing the last connection checkpoints the write-ahead log and deletes it. After a failed
        sync, that could overwrite good pages from a log that would not survive a power cut. With
        this lock, no connection is the last.
        """
        descriptor = -1
        with contextlib.suppress(OSError, AttributeError):
            descriptor = os.open(self.path, os.O_RDWR)
            lock = struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, *_SHARED_LOCK, 0)
            # Use an OFD lock, because a lock owned by this process would not block its SQLite.
            fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, lock)
        return descriptor

    def put_aside(self, *, foreign: bool = False) -> Path:
        """Rename a closed database, with its write-ahead log, and return the new path.

        Damaged databases beyond the newest ``COPIES_KEPT`` are deleted. A ``foreign`` one, whose
        data was not the zone's, may be the only copy of its content, so it is never deleted.
        """
        path = self.path
        why = "replaced" if foreign else "damaged"
        second = int(time.time())
        while (aside := path.with_name(f"{path.name}.{why}-{second}")).exists():
            second += 1
        for suffix in FILES:
            with contextlib.suppress(FileNotFoundError):
                path.with_name(path.name + suffix).rename(f"{aside}{suffix}")
        copies = path.parent.glob(f"{path.name}.damaged-*[0-9]")
        # The new one is kept, even if a wrong clock has given the others later names.
        for old in sorted(copies, key=lambda copy: (copy == aside, copy))[:-COPIES_KEPT]:
            for suffix in FILES:
                Path(f"{old}{suffix}").unlink(missing_ok=True)
        return aside


class ReadOnlyEngine(SQLiteEngine):
    """The files of a database on a disk that is too full to open them for writing."""

    has_failed = True

    def _open(self) -> SharedConnection:
        """Lock the database, and return a connection on which every write fails."""
        self._lock = lock(self.path)
        return self.connect()

    def _connect(self, **options: Any) -> SharedConnection:
        return connect_read_only(self.path, **options)


Connection = sqlite3.Connection
Parameters = tuple[Any, ...]
