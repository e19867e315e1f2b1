"""Reads files for probes, away from the event loop, and parses them only when they change."""

import asyncio
import os
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from queue import SimpleQueue

from oned.net import descriptors

HANG_SECONDS = 5.0


class Background[T]:
    """Runs one job at a time in a daemon thread, so that a dead mount cannot delay the exit."""

    def __init__(self) -> None:
        self._job: asyncio.Future[T] | None = None
        self._queue: SimpleQueue[Callable[[], None] | None] | None = None

    async def result(self, work: Callable[[], T]) -> T | None:
        """Run ``work`` in the thread, and return its result, or None after ``HANG_SECONDS``.

        After such a timeout, the next call ignores its own ``work``, and waits for the earlier
        job's result instead. A job's exception is raised here.
        """
        if self._queue is None:
            queue: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
            threading.Thread(target=_run_jobs, args=(queue,), name="probe", daemon=True).start()
            weakref.finalize(self, queue.put, None)
            self._queue = queue
        if self._job is None:
            self._job = asyncio.get_running_loop().create_future()
            self._queue.put(partial(_complete, self._job, work))
        job = self._job
        await asyncio.wait([job], timeout=HANG_SECONDS)
        if not job.done():
            return None
        self._job = None
        return job.result()


def _run_jobs(queue: SimpleQueue[Callable[[], None] | None]) -> None:
    """Call each function from the queue, until it delivers None."""
    while job := queue.get():
        job()
        del job  # It may refer to the ``Background``, whose collection ends this thread.


def _complete[T](future: asyncio.Future[T], work: Callable[[], T]) -> None:
    """Call ``work`` in this thread, and pass its result or exception to ``future`` on its loop."""
    try:
        finish = partial(future.set_result, work())
    except Exception as error:  # noqa: BLE001 (the root of a thread)
        finish = partial(future.set_exception, error)
    with suppress(RuntimeError):  # The loop has closed meanwhile.
        future.get_loop().call_soon_threadsafe(finish)


class Watched[T]:
    """Caches the result of ``read`` for a file, which may be missing, until the file changes."""

    def __init__(self, path: Path, read: Callable[[Path], T]) -> None:
        self._path = path
        self._read = read
        self._known: tuple[object, T] | None = None

    def value(self) -> T:
        """Return the result of ``read``, from the cache unless the file has changed.

        This blocks.
        """
        try:
            status = self._path.stat()
            signature = (status.st_dev, status.st_ino, status.st_ctime_ns, status.st_size)
        except OSError:
            signature = None
        if self._known is None or self._known[0] != signature:
            value = self._read(self._path)
            if descriptors.shortage():  # A failure says nothing about the file.
                return value
            self._known = signature, value
        return self._known[1]


def why_unreadable(path: Path) -> str:
    """Return "is missing", "cannot be read" or "is empty", or "" for a usable file. This blocks."""
    try:
        size = path.stat().st_size
    except FileNotFoundError, NotADirectoryError:
        return "is missing"
    except OSError:
        return "cannot be read"
    if not path.is_file() or not os.access(path, os.R_OK):
        return "cannot be read"
    return "" if size else "is empty"
