"""Writes a zone's content to a backup file, and restores a database from one.

A backup is a snapshot (``oned.storage.snapshot``), the same that a leader sends to a lagging
server. It can be taken on any running server, and has everything that is applied there.
"""

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from oned.base.errors import StorageError
from oned.storage import durability_note, export
from oned.storage.engine import FILES, lock, replacing, sync_path, translated
from oned.storage.scratch import scratch_directory
from oned.storage.snapshot import Header
from oned.storage.store import Store

SCRATCH = ".restore-"
"""The prefix of a restore's temporary directories, which a crash may leave behind."""


def write(database: Path, path: Path, *, replace: bool = False) -> export.Export:
    """Write a backup of ``database`` to ``path``, atomically and durably.

    Raises:
        StorageError: the database has no zone, the file exists and ``replace`` is not set, or I/O
            failed.
        DatabaseDamaged: the database is corrupt.
    """
    if not database.exists():
        raise StorageError(f"there is no database {database}")
    if path.exists() and not replace:
        raise StorageError(f"{path} exists: choose another name, or -f replaces it")
    try:
        with replacing(path) as temporary:
            written = export.write(database, temporary)
            if not written.header.index:
                raise StorageError(f"the database {database} holds no zone yet")
    except OSError as error:
        raise translated(error, f"write the backup {path}") from error
    return written


def verify(backup: Path) -> Header:
    """Restore a backup into a temporary database, and return its header.

    Raises:
        StorageError: the file is not a backup, or is incomplete.
    """
    try:
        with scratch_directory(backup.absolute().parent) as directory:
            return _restored(backup, Path(directory) / "one.db", lambda _store: None)
    except OSError as error:
        raise translated(error, f"restore {backup} beside it") from error


def restore(
    backup: Path,
    database: Path,
    *,
    finish: Callable[[Store], None] = lambda _store: None,
    replace: bool = False,
    name: str = "",
) -> Header:
    """Build a database from a backup, and move it into place. The server must be stopped.

    The new database has a new disk ID and no server ID. It belongs to no zone until the leader
    adopts it, or ``finish`` has bootstrapped a zone from it.

    Args:
        backup: the backup file.
        database: the path of the new database.
        finish: called with the restored database, before it is moved into place.
        replace: rename an existing database to ``<database>.replaced-<name>``.
        name: the suffix for that; by default, seconds since the epoch.

    Raises:
        StorageError: a server uses the database, one exists and ``replace`` is not set, or the
            backup is incomplete. The existing database is not changed.
    """
    with claimed(database):
        if database.exists() and not replace:
            raise StorageError(f"the database {database} exists: -f puts it aside")
        try:
            with scratch_directory(database.parent) as directory:
                restored = Path(directory) / database.name
                header = _restored(backup, restored, finish)
                make_way(database, name or str(int(time.time())))
                restored.rename(database)
                durability_note.path_of(restored).rename(durability_note.path_of(database))
                sync_path(database.parent)
        except OSError as error:
            raise translated(error, f"put the database {database} in place") from error
    return header


@contextlib.contextmanager
def claimed(database: Path) -> Iterator[None]:
    """Hold the database's lock, so that no server opens or creates it.

    Raises:
        StorageError: a server uses it.
    """
    try:
        database.parent.mkdir(parents=True, exist_ok=True)
        descriptor = lock(database)
    except OSError as error:
        raise translated(error, f"use the database {database}") from error
    try:
        yield
    finally:
        os.close(descriptor)


def aside(database: Path, name: str) -> Path:
    """Return ``<database>.replaced-<name>``, the path at which a replaced database is kept."""
    return database.with_name(f"{database.name}.replaced-{name}")


def make_way(database: Path, name: str) -> None:
    """Rename the files of an unused database to ``<database>.replaced-<name>``.

    If that name exists, an earlier attempt was interrupted after renaming. The current files then
    come from that attempt, and are deleted.

    Raises:
        StorageError: they cannot be renamed.
    """
    kept = aside(database, name)
    done = kept.exists()
    try:
        for suffix in FILES:
            file = database.with_name(database.name + suffix)
            with contextlib.suppress(FileNotFoundError):
                if done:
                    file.unlink()
                else:
                    file.rename(kept.with_name(kept.name + suffix))
        durability_note.path_of(database).unlink(missing_ok=True)
        if database.parent.is_dir():
            sync_path(database.parent)
    except OSError as error:
        raise translated(error, f"put the database {database} aside") from error


def write_whole(path: Path, content: bytes) -> None:
    """Write a small file atomically and durably.

    Raises:
        StorageError: it cannot be written.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with replacing(path, 0o666) as temporary:
            temporary.write_bytes(content)
    except OSError as error:
        raise translated(error, f"write {path}") from error


def _restored(backup: Path, database: Path, finish: Callable[[Store], None]) -> Header:
    """Create ``database`` from a backup, call ``finish`` on it, and return the backup's header.

    The database is synced and closed afterwards.

    Raises:
        StorageError: the backup is missing or damaged.
    """
    if not backup.is_file():
        raise StorageError(f"there is no backup {backup}")
    store = Store(database)
    try:
        header = store.install(backup)
        finish(store)
        store.sync()  # also writes the durability note
    finally:
        store.close()
    sync_path(database)
    return header
