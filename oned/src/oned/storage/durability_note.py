"""A small file beside the database that records how many writes are durable.

A database that lost its newest writes looks like one that never had them: a deleted, truncated or
corrupt write-ahead log simply ends earlier. The note, written after each sync, detects this. It
needs no sync of its own, because a stale note claims too few writes, never too many.
"""

import contextlib
import os
import zlib
from dataclasses import dataclass
from pathlib import Path

import msgspec

_BYTES = 256
"""The size of the note, which is written in one system call and fits into one disk block."""


@dataclass(frozen=True, slots=True)
class Note:
    """The database's state after a sync.

    Attributes:
        disk: the database's disk ID.
        writes: the number of its transactions.
        others: whether the zone has other voters, which also have its content.
    """

    disk: str
    writes: int
    others: bool


class NoteFile:
    """The note of one database. I/O errors are ignored, because the note is only an extra check.

    Attributes:
        previous: the note that was there when this was opened.
    """

    def __init__(self, path: Path) -> None:
        self.previous = read(path)
        self._path = path
        self._file = -1

    def write(self, note: Note) -> None:
        """Write the note without syncing it. I/O errors are ignored."""
        text = msgspec.json.encode(note)
        line = b"%08x %s" % (zlib.crc32(text), text)
        with contextlib.suppress(OSError):
            if self._file < 0:
                self._file = os.open(path_of(self._path), os.O_RDWR | os.O_CREAT, 0o600)
            os.pwrite(self._file, line.ljust(_BYTES), 0)

    def sync(self) -> None:
        """Sync the note, so that it survives a power cut. This blocks on the disk."""
        if self._file >= 0:
            with contextlib.suppress(OSError):
                os.fsync(self._file)

    def close(self) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1


def read(path: Path) -> Note | None:
    """Return the note of the database at ``path``, or None if it is missing or corrupt."""
    with contextlib.suppress(OSError, ValueError, msgspec.MsgspecError):
        checksum, _, text = path_of(path).read_bytes().rstrip().partition(b" ")
        if int(checksum, 16) == zlib.crc32(text):
            return msgspec.json.decode(text, type=Note)
    return None


def path_of(path: Path) -> Path:
    """Return the path of the note of the database at ``path``."""
    return path.with_name(f"{path.name}.synced")
