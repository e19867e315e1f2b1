"""File operations on this host, or by SSH on another ``host``.

Local ones run in threads, so that a slow disk does not block the event loop. The private functions
are their blocking parts.

NFS caches for up to a minute which names a directory has or lacks, and asks its server again only
when the directory is opened. ``in_thread`` does that first, so each call sees the work of other
hosts, and so do the programs that follow it.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import os
import shutil
import stat
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import accumulate
from typing import Any, TypeVar

from oned.agent.errors import Failed
from oned.agent.linux import programs, remote
from oned.agent.linux.programs import FileLock
from oned.agent.protocol import Space
from oned.agent.protocol.disks import MB

_MISSING = (FileNotFoundError, NotADirectoryError)
_THREADS = ThreadPoolExecutor(512)
"""Threads are started on demand. There are many, because a hanging mount blocks all that use it."""
_CLOSE_POLLS_MAX, _CLOSE_POLL_SECONDS = 50, 0.2
"""How long a deletion waits for a program on this host to close its files."""

T = TypeVar("T")


async def in_thread(function: Callable[..., T], path: str, *arguments: Any) -> T:
    """Return ``function(path, *arguments)``, run in a thread after refreshing the NFS cache.

    An ``OSError`` is raised as ``Failed``.
    """

    def call() -> T:
        """Refresh the NFS cache of the path's directories, and return the function's result."""
        _refresh(os.path.dirname(path))
        return function(path, *arguments)

    try:
        return await asyncio.get_running_loop().run_in_executor(_THREADS, call)
    except OSError as error:
        raise _failure(path, error) from error


async def refresh(path: str) -> None:
    """Refresh the NFS cache of the directories above ``path``.

    Call this before a program opens a file that another host may have created or replaced.
    """
    await in_thread(str, path)


class Reserve:
    """A file that reserves space for the journal, so that orders can delete data on a full disk."""

    _BYTES = 2 * MB

    def __init__(self, path: str) -> None:
        """Use ``path`` as the reserve file, which holds spare space for writes on a full disk."""
        self._path = path

    async def write(self, path: str, content: bytes) -> None:
        """Write ``content`` to ``path``, using reserved space if the disk is full.

        On a full disk, this deletes the reserve file, which only holds spare space, and retries
        once. A missing reserve file is created afterwards if there is room.
        """
        await in_thread(self._write, path, content)

    def _write(self, path: str, content: bytes) -> None:
        """Write ``content`` to ``path``.

        On a full disk, delete the reserve file of spare space, and retry once.

        Afterwards, create a missing reserve file if there is enough space.
        """
        try:
            _write(path, content)
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            _remove(self._path)
            _write(path, content)
        if not os.path.exists(self._path) and _space(self._path)["free_mb"] * MB > 2 * self._BYTES:
            with suppress(OSError), open(self._path, "wb") as file:
                os.posix_fallocate(file.fileno(), 0, self._BYTES)


async def try_lock(path: str) -> FileLock | None:
    """Lock a file exclusively, creating it if needed.

    Return None if it is locked already, even by this process, or if its last holder has just
    deleted it.
    """
    try:
        lock = FileLock(_private(path, os.O_RDWR | os.O_CREAT))
        try:
            fcntl.flock(lock.descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            lock.release()
            raise
    except BlockingIOError:
        return None
    except OSError as error:
        raise _failure(path, error) from error
    if os.fstat(lock.descriptor).st_nlink == 0:  # Its last holder has just deleted the file.
        lock.release()
        return None
    return lock


async def read(path: str) -> bytes | None:
    """Return the content of a small file, or None if it is missing."""
    return await in_thread(_read, path)


async def exists(path: str, host: str = "") -> bool:
    if await remote.is_remote(host):
        return os.path.basename(path) in await names(os.path.dirname(path), host)
    return await in_thread(_exists, path)


async def names(directory: str, host: str = "") -> list[str]:
    """Return a directory's entries, sorted; none if it is missing or not a directory."""
    if await remote.is_remote(host):
        script = '[ ! -d "$0" ] || ls -A -- "$0"'
        return sorted((await remote.run(host, "sh", "-c", script, directory)).splitlines())
    return await in_thread(_names, directory)


async def make_directory(path: str) -> None:
    """Create a directory and its parents durably, unless they exist."""
    await in_thread(_make_directory, path)


async def sync(path: str, host: str = "") -> None:
    """Make the content of a file, or the entries of a directory, durable. May be cancelled."""
    if await remote.is_remote(host):
        await remote.run(host, "sync", "--", path)
    else:
        await in_thread(_sync, path)


async def rename(path: str, target: str, host: str = "") -> None:
    if await remote.is_remote(host):
        await remote.run(host, "mv", "-fT", "--", path, target)
    else:
        await in_thread(os.rename, path, target)


async def remove(path: str, host: str = "") -> None:
    """Delete a file or a tree, if it exists."""
    if await remote.is_remote(host):
        await remote.run(host, "rm", "-rf", "--", path)
    else:
        await in_thread(_remove, path)


async def real_path(path: str) -> str:
    return await in_thread(os.path.realpath, path)


async def real_user_path(path: str) -> str:
    """Return a user's path with its symbolic links and ``..`` resolved.

    This uses a subprocess, which unlike a thread can be killed if a mount hangs.
    """
    return (await programs.run("realpath", "-mz", "--", path)).removesuffix("\0")


async def space(directory: str) -> Space:
    """Refresh a directory's NFS cache, and return the space of its file system.

    Orders begin with this call, so they see the directory's current entries.
    """
    await in_thread(_refresh, directory)
    return await in_thread(_space, directory)


def nearest_existing(path: str) -> str:
    """Return ``path``, or its nearest parent that exists and is accessible, as an absolute path.

    A stale or failing mount raises ``OSError``, so that the disk it is mounted on is not used
    instead.
    """
    with suppress(*_MISSING, PermissionError):
        os.stat(path := os.path.abspath(path))
        return path
    return nearest_existing(os.path.dirname(path))


def _refresh(directory: str) -> None:
    """Refresh the NFS cache by opening each directory on the path to this one. Ignore errors."""
    with suppress(OSError):  # The rest of the way is missing.
        for path in filter(None, accumulate(directory.split("/"), "{}/{}".format)):
            with suppress(PermissionError):
                os.close(os.open(path, os.O_RDONLY | os.O_DIRECTORY))


def _failure(path: str, error: OSError) -> Failed:
    """Convert an ``OSError`` to a ``Failed``, with advice for the common causes."""
    directory = os.path.dirname(error.filename or path)
    advice = {
        errno.ENOSPC: f". To see what uses it, run on the host: du -xh -d2 {directory}",
        errno.EACCES: f". It must belong to oneadmin; to check, run on the host: namei -l {path}",
        errno.EBUSY: ". A program has files open there. To find it, run on the host: lslocks",
        errno.ESTALE: ". If this lasts, the export has changed: unmount it, and mount it again",
    }
    return Failed(f"{path}: {error.strerror}{advice.get(error.errno or 0, '')}")


def _private(path: str, flags: int) -> int:
    """Open a file, and return its descriptor. A new file gets mode 0600."""
    return os.open(path, flags, 0o600)


def _read(path: str) -> bytes | None:
    """Return a file's content, or None if it is missing."""
    with suppress(*_MISSING), open(path, "rb") as file:
        return file.read()
    return None


def _write(path: str, content: bytes) -> None:
    with open(path, "wb", opener=_private) as file:
        file.write(content)


def _exists(path: str) -> bool:
    """Return True if the path exists, even as a broken link.

    Unlike ``os.path.exists``, this raises on an I/O error, which must not be mistaken for a missing
    disk.
    """
    with suppress(*_MISSING):
        os.lstat(path)
        return True
    return False


def _names(directory: str) -> list[str]:
    """Return a directory's entries, sorted; none if it is missing or not a directory."""
    with suppress(*_MISSING):
        return sorted(os.listdir(directory))
    return []


def _make_directory(path: str) -> None:
    """Create a directory and its missing parents durably, with mode 0711."""
    path = os.path.abspath(path)
    if not os.path.isdir(path):
        _make_directory(os.path.dirname(path))
        # Others may pass through: libvirt is one of them with root_squash. Files are private.
        os.makedirs(path, 0o711, exist_ok=True)
        if not (mode := os.stat(path).st_mode) & stat.S_IXOTH:  # The umask has removed it.
            os.chmod(path, mode | stat.S_IXGRP | stat.S_IXOTH)  # noqa: S103
        _sync(os.path.dirname(path))


def _sync(path: str) -> None:
    """Call fsync(2) on a file or directory."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _remove(path: str) -> None:
    """Delete a file or a directory tree, if it exists."""
    try:
        with suppress(*_MISSING):
            os.unlink(path)
    except IsADirectoryError:
        _remove_tree(path)


def _remove_tree(path: str) -> None:
    """Delete a directory tree, retrying for about ten seconds while it is busy.

    NFS keeps a deleted file under a name like .nfs0001 until this host has closed it.
    """
    for _ in range(_CLOSE_POLLS_MAX):
        try:
            shutil.rmtree(path)
        except OSError as error:
            if error.errno not in (errno.EBUSY, errno.ENOTEMPTY, errno.ENOENT):
                raise
        if not _exists(path):
            return
        time.sleep(_CLOSE_POLL_SECONDS)
    shutil.rmtree(path)


def _space(directory: str) -> Space:
    """Measure the file system where the directory is, or would be created."""
    usage = shutil.disk_usage(nearest_existing(directory))
    return Space(total_mb=usage.total // MB, used_mb=usage.used // MB, free_mb=usage.free // MB)
