"""Reads files for probes, away from the event loop, and parses them only when they change."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Generic, TypeVar

from oned.net import descriptors

T = TypeVar("T")

HANG_SECONDS = 5.0


class Background(Generic[T]):
    """Runs one job at a time in a daemon thread, so that a dead mount cannot delay the exit."""

    def __init__(self) -> None:
        self._job: asyncio.Future[T] | None = None

    async def result(self, work: Callable[[], T]) -> T | None:
        """Return what ``work`` returns, or None while it or an earlier job hangs."""
        if self._job is None:
            done: Future[T] = Future()
            threading.Thread(target=_do, args=(work, done), name="probe", daemon=True).start()
            self._job = asyncio.wrap_future(done)
        job = self._job
        await asyncio.wait([job], timeout=HANG_SECONDS)
        if not job.done():
            return None
        self._job = None
        return job.result()


def _do(work: Callable[[], T], done: Future[T]) -> None:
    try:
        done.set_result(work())
    except Exception as error:  # noqa: BLE001 (the root of a thread)
        done.set_exception(error)


class Watched(Generic[T]):
    """What ``read`` makes of a file, which may be missing."""

    def __init__(self, path: Path, read: Callable[[Path], T]) -> None:
        self._path = path
        self._read = read
        self._known: tuple[object, T] | None = None

    def value(self) -> T:
        """Return the value for the file as it is now. This blocks."""
        try:
            it = self._path.stat()
            signature = (it.st_dev, it.st_ino, it.st_ctime_ns, it.st_size)
        except OSError:
            signature = None
        if self._known is None or self._known[0] != signature:
            value = self._read(self._path)
            if descriptors.shortage():  # A failure says nothing about the file.
                return value
            self._known = signature, value
        return self._known[1]


def why_unreadable(path: Path) -> str:
    """Say why a file cannot be used, such as "is missing", or return "". This blocks."""
    try:
        size = path.stat().st_size
    except (FileNotFoundError, NotADirectoryError):
        return "is missing"
    except OSError:
        return "cannot be read"
    if not path.is_file() or not os.access(path, os.R_OK):
        return "cannot be read"
    return "" if size else "is empty"
