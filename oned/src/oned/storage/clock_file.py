"""Keeps the zone's time beside the database, so that a jump is noticed across a restart.

The file describes this machine, so it is in no snapshot or backup. It is overwritten in place,
which works on a full disk. Without it, a server learns the time from its peers, or else believes
its clock.
"""

import asyncio
import os
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.background import Supervisor
from oned.fitness.clocks import Memory

_BYTES = 256
"""The file is overwritten in place with this many bytes, so no content may be longer."""


def read(database: Path) -> Memory | None:
    """Return the clock state saved beside ``database``; None if it is missing or unreadable."""
    with suppress(OSError, msgspec.MsgspecError):
        return msgspec.json.decode(_path(database).read_bytes(), type=Memory)
    return None


def write(database: Path, memory: Memory) -> None:
    """Overwrite the clock file beside ``database``, without a sync. I/O errors are ignored."""
    with suppress(OSError):
        file = os.open(_path(database), os.O_WRONLY | os.O_CREAT, 0o600)
        try:
            os.write(file, msgspec.json.encode(memory).ljust(_BYTES))
        finally:
            os.close(file)


class Writer:
    """Writes in a thread, so that a frozen file system does not stop the event loop."""

    def __init__(self, database: Path) -> None:
        self._database = database
        self._unwritten: Memory | None = None
        self._tasks = Supervisor()

    def save(self, memory: Memory) -> None:
        """Start writing a clock state in the background. It replaces one that is still queued."""
        self._unwritten = memory
        if not self._tasks.count:
            self._tasks.spawn("clock file", self._write_all())

    async def wait_until_written(self) -> None:
        await self._tasks.wait()

    async def _write_all(self) -> None:
        """Write the queued clock state in a thread, and repeat while newer ones arrive."""
        while (memory := self._unwritten) is not None:
            self._unwritten = None
            await asyncio.to_thread(write, self._database, memory)


def _path(database: Path) -> Path:
    """Return ``<database>.clock``, the path of the clock file."""
    return database.with_name(f"{database.name}.clock")
