"""Keeps the zone's time beside the database, so that a jump is noticed across a restart.

The file describes this machine, so it is in no snapshot or backup. It is overwritten in place,
which works on a full disk. Without it, a server believes its clock until a majority objects.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.fitness.clocks import Memory

_BYTES = 256


def read(database: Path) -> Memory | None:
    with suppress(OSError, msgspec.MsgspecError):
        return msgspec.json.decode(_path(database).read_bytes(), type=Memory)
    return None


def write(database: Path, memory: Memory) -> None:
    with suppress(OSError):
        file = os.open(_path(database), os.O_WRONLY | os.O_CREAT, 0o600)
        try:
            os.write(file, msgspec.json.encode(memory).ljust(_BYTES))
        finally:
            os.close(file)


def _path(database: Path) -> Path:
    return database.with_name(f"{database.name}.clock")
