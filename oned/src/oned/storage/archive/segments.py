"""Log entries as a file: gzip of JSON lines, a header and then one line for each entry."""

import gzip
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from oned.base.errors import NewerRelease, StorageError
from oned.raft.types import Entry, Index, Term
from oned.storage.archive.catalog import Point
from oned.storage.server_state import decode_configuration, encode_configuration

FORMAT = 1

_NO_DATA = b"null"


class Timed(NamedTuple):
    """An entry and the time of its proposal, which is 0 if it changes no table."""

    entry: Entry
    time_us: int


class _Header(msgspec.Struct):
    format: int
    previous: Point


class _Line(msgspec.Struct, array_like=True):
    index: int
    term: int
    time_us: int
    members: str
    data: msgspec.Raw


_LINES = msgspec.json.Decoder(_Line)


def point(entry: Entry) -> Point:
    """Return the index, term and data CRC that identify an entry."""
    return Point(entry.index, entry.term, zlib.crc32(entry.data))


def write(path: Path, previous: Point, entries: Sequence[Timed]) -> None:
    """Write a segment file to ``path``. ``previous`` identifies the entry before ``entries``."""
    with path.open("wb") as raw, gzip.GzipFile("", "wb", 3, raw, mtime=0) as file:
        file.write(msgspec.json.encode(_Header(FORMAT, previous)) + b"\n")
        for entry, time_us in entries:
            members = encode_configuration(entry.configuration) if entry.configuration else ""
            data = msgspec.Raw(entry.data or _NO_DATA)
            line = _Line(entry.index, entry.term, time_us, members, data)
            file.write(msgspec.json.encode(line) + b"\n")


def read(path: Path) -> tuple[Point, list[Timed]]:
    """Read a segment file.

    Return the index, term and CRC of the entry that precedes it, and its entries.

    Raises:
        NewerRelease: the file has a newer format.
        StorageError: the file is not a valid segment.
    """
    try:
        with gzip.open(path, "rb") as file:
            header = msgspec.json.decode(file.readline(), type=_Header)
            if header.format != FORMAT:
                raise NewerRelease(f"{path.name} has format {header.format}, not {FORMAT}")
            entries = [_timed(_LINES.decode(line)) for line in file]
    except (OSError, EOFError, zlib.error, msgspec.MsgspecError, ValueError) as error:
        raise StorageError(f"{path.name} is not a segment of a log: {error}") from error
    if any(timed.entry.index != at for at, timed in enumerate(entries, header.previous.at + 1)):
        raise StorageError(f"{path.name} lacks entries")
    return header.previous, entries


def _timed(line: _Line) -> Timed:
    """Convert a decoded line of the file into a log entry with its time."""
    data = bytes(line.data)
    configuration = decode_configuration(line.members) if line.members else None
    entry = Entry(
        Index(line.index), Term(line.term), b"" if data == _NO_DATA else data, configuration
    )
    return Timed(entry, line.time_us)
