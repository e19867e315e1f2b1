"""Measures the CPU and the database's disk, in threads: the event loop is late when it is busy."""

import asyncio
import errno
import os
import random
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from oned.fitness import pace
from oned.fitness.impairments import DATABASE, DISK_SPACE, Finding
from oned.fitness.reports import INTERVAL_SECONDS

FREE_SHARE = 0.1
FREE_BYTES = 4 << 30
FREE_INODES = 100
"""A disk is nearly full below both the share and the bytes, or below the inodes."""

SYNC_FILE = ".sync-probe"

DISK_ERRORS = (errno.EIO, errno.ENOSPC, errno.EDQUOT, errno.EROFS)
FAILURES = 2
"""After this many such errors in a row, the database's next write is expected to fail too."""

_IDLE_SYNC_SECONDS = 30.0
"""How often an idle server without peers syncs a disk that shows no sign of a fault."""

_OVERDUE_SECONDS = 1.25 * INTERVAL_SECONDS
"""If ``judge`` has not been called for this long, the disk may be blocking the event loop."""

_DELETED = (
    "Restart this server while the others run: it gets a snapshot. A solo server loses its data"
    " when it stops, and must be restored from a backup."
)


async def _in_thread(name: str, work: Callable[[threading.Event], None]) -> None:
    """Start ``work`` in a daemon thread, wait until cancelled, and then set its stop event.

    The thread is not joined, because a hanging disk must not delay the exit.
    """
    stop = threading.Event()
    threading.Thread(target=work, args=(stop,), name=name, daemon=True).start()
    try:
        await asyncio.Event().wait()
    finally:
        stop.set()


class Cpu(pace.CpuProbe):
    """Measures how late timers wake a thread. It starts once there is a peer to compare with."""

    def __init__(self, has_peers: Callable[[], bool] = lambda: True) -> None:
        super().__init__(time.monotonic)
        self._has_peers = has_peers
        self._is_needed = asyncio.Event()

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        """If this server has peers, start measuring, and yield a finding if it is starved of
        CPU.
        """
        if self._has_peers():
            self._is_needed.set()
            yield from super().judge(peers)

    async def run(self) -> None:
        """Wait until there is a peer, and then measure timer delays in a thread until cancelled."""
        if not self._has_peers():
            await self._is_needed.wait()
        await _in_thread("cpu-probe", self._measure)

    def _measure(self, stop: threading.Event) -> None:
        """Sleep repeatedly until ``stop`` is set, recording each delay and the CPU time used."""
        while not stop.is_set():
            # At random, or the timer could keep step with a throttled process's turns.
            seconds = pace.WAKE_SECONDS * (0.5 + random.random())  # noqa: S311
            due = time.monotonic() + seconds
            used = time.process_time()
            time.sleep(seconds)
            self.woke(time.monotonic() - due, time.process_time() - used)


class Disk(pace.DiskProbe):
    """Syncs one block beside the database, and watches its file and the free space.

    Args:
        is_working: whether the database has noticed no fault itself, which an idle one cannot.
        is_full: whether the database has run out of space, which is a finding of its own.
        has_peers: whether other servers compare their disks with this one.
        last_index: returns the log's last index. While it is constant and there are no peers, most
            syncs are skipped.
    """

    def __init__(
        self,
        database: Path,
        is_working: Callable[[], bool] = lambda: True,
        *,
        is_full: Callable[[], bool] = lambda: False,
        has_peers: Callable[[], bool] = lambda: True,
        last_index: Callable[[], int] = lambda: 0,
    ) -> None:
        super().__init__(time.monotonic)
        self._database = database
        self._directory = database.parent
        self._is_deleted = False
        self._inode: int | None = -1
        self._shortage = ""
        self._is_working = is_working
        self._is_full = is_full
        self._failures = 0
        self._error = ""
        self._has_peers = has_peers
        self._last_index = last_index
        self._index = self._synced_index = 0
        self._alone_until = self._sync_due_at = 0.0

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        """Yield findings for a slow, unwritable or nearly full disk, and a deleted database file.

        Also record whether the server is alone and idle, so that the thread may skip syncs.
        """
        self._index = self._last_index()
        self._alone_until = 0.0 if self._has_peers() else self._now() + _OVERDUE_SECONDS
        yield from super().judge(peers)
        if self._is_deleted:
            detail = f"has lost its database: {self._database} was deleted or replaced"
            yield DATABASE.found(detail, remedy=_DELETED)
        elif self.is_failing() and self._is_working():
            yield DATABASE.found(f"cannot write to {self._directory}: {self._error}")
            if self._error == os.strerror(errno.ENOSPC):
                return
        if self._shortage and not self._is_full():
            yield DISK_SPACE.found(f"has a nearly full disk: {self._shortage} in {self._directory}")

    def is_failing(self) -> bool:
        """Return True if the last ``FAILURES`` test writes have failed."""
        return self._failures >= FAILURES

    def loses_writes(self) -> bool:
        """Return True if the database's file is gone, and no peer keeps a copy of new writes."""
        return self._is_deleted and not self._has_peers()

    async def run(self) -> None:
        """Check the disk in a thread, until cancelled."""
        await _in_thread("disk-probe", self._measure)

    def _measure(self, stop: threading.Event) -> None:
        """Check the disk and the database's file repeatedly, until ``stop`` is set."""
        pause = 0.0
        while not stop.wait(pause):
            pause = self._check_disk()
            with suppress(OSError):
                self._look_for_database()

    def _check_disk(self) -> float:
        """Read the free space, and time a sync if one is due. Return the seconds to pause."""
        self.begin()
        try:
            disk = os.statvfs(self._directory)
            self._shortage = shortage(disk)
            if self._may_skip_sync() and not disk.f_flag & os.ST_RDONLY:
                self.cancel()
                return pace.PAUSE_SECONDS
            self._synced_index = self._index
            self._sync_due_at = self._now() + _IDLE_SYNC_SECONDS
            self._sync()
            self._failures = 0
        except OSError as error:
            self._error = error.strerror or ""
            self._failures = self._failures + 1 if error.errno in DISK_ERRORS else 0
        return self.end()

    def _may_skip_sync(self) -> bool:
        """Return True if the test sync can be skipped this time.

        It can if this server has no peers, its log has not grown, and the last sync was recent and
        showed no fault.
        """
        was_slow = bool(self._seconds) and self._seconds[-1] >= pace.SYNC_SECONDS
        if was_slow or self._failures or self._shortage or self._index != self._synced_index:
            return False
        return self._now() < min(self._alone_until, self._sync_due_at)

    def _look_for_database(self) -> None:
        """Record whether this process's open database file was deleted, moved or replaced.

        Another file under its name is no fault if the server has opened that one.
        """
        inode = self._database.stat().st_ino if self._database.exists() else None
        if inode is None and self._inode is None and self._is_working():
            # It is missing for the second time. Recovery leaves the name free only for a moment.
            self._is_deleted = True
        elif self._is_deleted or inode != self._inode:
            deleted = f"{self._database.resolve()} (deleted)"
            self._inode = inode
            self._is_deleted = deleted in _open_files()

    def _sync(self) -> None:
        """Write one byte to a test file beside the database, and sync it to disk."""
        file = os.open(self._directory / SYNC_FILE, os.O_WRONLY | os.O_CREAT, 0o600)
        try:
            os.write(file, b"\0")
            os.fdatasync(file)
        finally:
            os.close(file)


def _open_files() -> Iterator[str]:
    """Yield the target of each of this process's file descriptors, as /proc shows it."""
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(OSError):
            yield str(descriptor.readlink())


def shortage(disk: os.statvfs_result) -> str:
    """Return a phrase with the free space or inodes of a nearly full disk; "" for any other."""
    free = disk.f_bavail * disk.f_frsize
    size = disk.f_blocks * disk.f_frsize
    if free < min(FREE_SHARE * size, FREE_BYTES):
        return f"{free >> 20} MiB of {size >> 20} MiB are free"
    if disk.f_favail < min(FREE_SHARE * disk.f_files, FREE_INODES):
        return f"{disk.f_favail} inodes are free"
    return ""
