"""Files here and on storage hosts. Threads do the work: a slow disk must not silence the agent.

NFS remembers for up to a minute which names a directory has or lacks, and asks its server again
only when the directory is opened. Each call here does that first, so it sees the work of other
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
"""Started on demand. A mount that hangs keeps those that were using it."""
_CLOSE_POLLS_MAX, _CLOSE_POLL_SECONDS = 50, 0.2
"""How long a deletion waits for a program on this host to close its files."""

T = TypeVar("T")


async def in_thread(function: Callable[..., T], path: str, *arguments: Any) -> T:
    def call() -> T:
        _refresh(os.path.dirname(path))
        return function(path, *arguments)

    try:
        return await asyncio.get_running_loop().run_in_executor(_THREADS, call)
    except OSError as error:
        raise _failure(path, error) from error


async def refresh(path: str) -> None:
    """Call this before a program opens a file that another host may have created or replaced."""
    await in_thread(str, path)


class Reserve:
    """Space for the journal on a full disk. Without it, no order could delete anything there."""

    _BYTES = 2 * MB

    def __init__(self, path: str) -> None:
        self._path = path

    async def write(self, path: str, content: bytes) -> None:
        await in_thread(self._write, path, content)

    def _write(self, path: str, content: bytes) -> None:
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
    return await in_thread(_read, path)


async def exists(path: str, host: str = "") -> bool:
    if await remote.is_remote(host):
        return os.path.basename(path) in await names(os.path.dirname(path), host)
    return await in_thread(_exists, path)


async def names(directory: str, host: str = "") -> list[str]:
    if await remote.is_remote(host):
        script = '[ ! -d "$0" ] || ls -A -- "$0"'
        return sorted((await remote.run(host, "sh", "-c", script, directory)).splitlines())
    return await in_thread(_names, directory)


async def make_directory(path: str) -> None:
    await in_thread(_make_directory, path)


async def sync(path: str, host: str = "") -> None:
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
    if await remote.is_remote(host):
        await remote.run(host, "rm", "-rf", "--", path)
    else:
        await in_thread(_remove, path)


async def real_path(path: str) -> str:
    return await in_thread(os.path.realpath, path)


async def real_user_path(path: str) -> str:
    """In a process, which unlike a thread can be killed."""
    return (await programs.run("realpath", "-mz", "--", path)).removesuffix("\0")


async def space(directory: str) -> Space:
    """Refresh a directory for the order that begins with this call, and measure its space."""
    await in_thread(_refresh, directory)
    return await in_thread(_space, directory)


def nearest_existing(path: str) -> str:
    """A stale or failing mount raises: the disk that it is mounted on must not count instead."""
    with suppress(*_MISSING, PermissionError):
        os.stat(path := os.path.abspath(path))
        return path
    return nearest_existing(os.path.dirname(path))


def _refresh(directory: str) -> None:
    """Open each directory on the way to this one, from the top."""
    with suppress(OSError):  # The rest of the way is missing.
        for path in filter(None, accumulate(directory.split("/"), "{}/{}".format)):
            with suppress(PermissionError):
                os.close(os.open(path, os.O_RDONLY | os.O_DIRECTORY))


def _failure(path: str, error: OSError) -> Failed:
    directory = os.path.dirname(error.filename or path)
    advice = {
        errno.ENOSPC: f". To see what uses it, run on the host: du -xh -d2 {directory}",
        errno.EACCES: f". It must belong to oneadmin; to check, run on the host: namei -l {path}",
        errno.EBUSY: ". A program has files open there. To find it, run on the host: lslocks",
        errno.ESTALE: ". If this lasts, the export has changed: unmount it, and mount it again",
    }
    return Failed(f"{path}: {error.strerror}{advice.get(error.errno or 0, '')}")


def _private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)


def _read(path: str) -> bytes | None:
    with suppress(*_MISSING), open(path, "rb") as file:
        return file.read()
    return None


def _write(path: str, content: bytes) -> None:
    with open(path, "wb", opener=_private) as file:
        file.write(content)


def _exists(path: str) -> bool:
    """Unlike ``os.path.exists``, it does not take an I/O error for a missing disk."""
    with suppress(*_MISSING):
        os.lstat(path)
        return True
    return False


def _names(directory: str) -> list[str]:
    with suppress(*_MISSING):
        return sorted(os.listdir(directory))
    return []


def _make_directory(path: str) -> None:
    path = os.path.abspath(path)
    if not os.path.isdir(path):
        _make_directory(os.path.dirname(path))
        # Others may pass through: libvirt is one of them with root_squash. Files are private.
        os.makedirs(path, 0o711, exist_ok=True)
        if not (mode := os.stat(path).st_mode) & stat.S_IXOTH:  # The umask has removed it.
            os.chmod(path, mode | stat.S_IXGRP | stat.S_IXOTH)  # noqa: S103
        _sync(os.path.dirname(path))


def _sync(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _remove(path: str) -> None:
    try:
        with suppress(*_MISSING):
            os.unlink(path)
    except IsADirectoryError:
        _remove_tree(path)


def _remove_tree(path: str) -> None:
    """NFS keeps a deleted file under a name like .nfs0001 until this host has closed it."""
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
    usage = shutil.disk_usage(nearest_existing(directory))
    return Space(total_mb=usage.total // MB, used_mb=usage.used // MB, free_mb=usage.free // MB)
