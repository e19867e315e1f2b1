"""Log entries as rows of ``logdb``, each with a checksum.

SQLite detects a malformed page, but not a flipped bit in a text. A record may be replicated or
applied long after it was written, so it is verified on every read.
"""

import zlib
from collections.abc import Iterable, Iterator
from typing import Any

from oned.base.errors import DatabaseDamaged
from oned.raft.types import Entry, Index, Term
from oned.storage.log_outline import LogOutline
from oned.storage.server_state import decode_configuration, encode_configuration

COLUMNS = "log_index, term, CAST(sqlcmd AS BLOB), CAST(members AS BLOB), checksum"
"""The columns that ``entry`` reads. They are cast to bytes, since corrupt text may not decode."""

INSERT = (
    "INSERT INTO logdb (log_index, term, sqlcmd, members, checksum, timestamp, fed_index, applied)"
    " VALUES (?, ?, CAST(? AS TEXT), ?, ?, ?, ?, 0)"
)

MARK_APPLIED = "UPDATE logdb SET applied=1 WHERE log_index>? AND log_index<=?"
"""The row keeps its size, so SQLite writes one page instead of the whole record."""

NOT_FEDERATED = -1
"""``fed_index`` of a record that no federation shares (unsigned in OpenNebula)."""


def checksum(index: int, term: int, data: bytes, members: bytes) -> int:
    """Return the CRC-32 of all fields of a record that are read back."""
    return zlib.crc32(data, zlib.crc32(b"%d %d %b " % (index, term, members)))


def row(entry: Entry, timestamp: int) -> tuple[int, int, bytes, str, int, int, int]:
    """Return the parameters with which ``INSERT`` stores an entry, including its checksum."""
    members = encode_configuration(entry.configuration) if entry.configuration else ""
    return (
        entry.index,
        entry.term,
        entry.data,
        members,
        checksum(entry.index, entry.term, entry.data, members.encode()),
        timestamp,
        NOT_FEDERATED,
    )


def entry(stored: tuple[Any, ...]) -> Entry:
    """Verify a row that was selected with ``COLUMNS``, and convert it to a log entry.

    Raises:
        DatabaseDamaged: the row is corrupt.
    """
    index, term, data, members, stored_checksum = stored
    if not (
        isinstance(index, int)
        and isinstance(term, int)
        and isinstance(data, bytes)
        and isinstance(members, bytes)
        and checksum(index, term, data, members) == stored_checksum
    ):
        raise DatabaseDamaged(f"log entry {index} is not what was written")
    configuration = decode_configuration(members.decode()) if members else None
    return Entry(Index(index), Term(term), data, configuration)


def check(rows: Iterable[tuple[Any, ...]], base: Index) -> tuple[Index, LogOutline]:
    """Verify all records of a log that starts after the index ``base``.

    Returns the last index, and a ``LogOutline`` of the large records and membership changes. Half a
    million records take about a second.

    Raises:
        DatabaseDamaged: one is missing or corrupt.
    """
    expected = int(base)
    outline = LogOutline()
    for index, term, data, members, stored_checksum in rows:
        expected += 1
        if index != expected:
            raise DatabaseDamaged(f"log entry {expected} is missing, the next is {index}")
        try:
            if stored_checksum == checksum(index, term, data, members):
                outline.append(index, len(data), has_configuration=bool(members))
                continue
        except TypeError:
            pass  # corruption has changed a column's type
        raise DatabaseDamaged(f"log entry {index} is not what was written")
    return Index(expected), outline


def look_through(rows: Iterable[tuple[Any, ...]], base: Index) -> Iterator[Entry]:
    """Yield verified entries, which must be consecutive and follow ``base``.

    Raises:
        DatabaseDamaged: one is missing or corrupt.
    """
    expected = base
    for stored in rows:
        expected = Index(expected + 1)
        verified = entry(stored)
        if verified.index != expected:
            raise DatabaseDamaged(f"log entry {expected} is missing, the next is {verified.index}")
        yield verified
