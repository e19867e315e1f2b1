"""One API call's change: SQL statements with parameters, as they are stored in the log.

Statements use ``?`` for parameters and must be deterministic: values are bound on
the leader, no NOW(), no RANDOM(), nothing that depends on the order of rows. They
are portable between the databases that we support.
"""

import re
from collections.abc import Generator
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

import msgspec

from oned.base.errors import NewerRelease

type Value = str | int | None
type Row = tuple[Value, ...]

FORMAT = 1
"""Version of the encoding, first element of every encoded change."""


class Reader(Protocol):
    """Reads of this server's own tables, all of them at one point of the log."""

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """All rows of a SELECT with ``?`` parameters."""
        ...

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Yield the rows of a SELECT one by one, all from the same snapshot.

        Close it when you are done: the database keeps the snapshot until then.
        """
        ...


class Statement(NamedTuple):
    """One SQL statement with its parameters."""

    sql: str
    parameters: tuple[Value, ...] = ()


class Change(msgspec.Struct, frozen=True):
    """The statements of one call, applied in one transaction or not at all.

    Attributes:
        is_replayed: a standby has copied them from its primary's log, with encrypted credentials.
    """

    statements: tuple[Statement, ...] = ()
    is_replayed: bool = False

    def __add__(self, other: Change) -> Change:
        return Change(self.statements + other.statements)


class Stamp(NamedTuple):
    """What a leader that archives the log adds to each change.

    It travels as a last statement that deletes a row which never exists, so that a server that
    knows no stamps can apply the entry. ``decode`` leaves that statement out.

    Attributes:
        time_us: when the change was proposed, in microseconds since the epoch.
        archived: the last index that the leader knew to be in the archive.
    """

    time_us: int
    archived: int


_STAMP_SQL = "DELETE FROM system_attributes WHERE name IN (?)"
_STAMP = re.compile(rb'IN \(\?\)",\["ONED_STAMP ([0-9]{1,19}) ([0-9]{1,19})"\]\]\]\]\Z')
STAMP_BYTES = 80
"""A stamp is within so many bytes of its entry's end."""


def encode(change: Change, stamp: Stamp | None = None) -> bytes:
    """Encode a change as readable JSON, such as ``[1,[["INSERT …",["a",1]],…]]``.

    A ``stamp``, the metadata for the log's archive, is appended as a statement without effect.
    """
    statements = change.statements
    if stamp is not None:
        statements += (Statement(_STAMP_SQL, (f"ONED_STAMP {stamp.time_us} {stamp.archived}",)),)
    return msgspec.json.encode((FORMAT, statements))


def stamp_of(data: bytes) -> Stamp | None:
    """Return the ``Stamp`` at the end of the encoded log entry ``data``, or None if it has none.

    A stamp has the time when the entry was proposed, and the last log index known to be archived
    then.
    """
    match = _STAMP.search(data[-STAMP_BYTES:])
    return Stamp(int(match[1]), int(match[2])) if match else None


_DECODER = msgspec.json.Decoder(tuple[int, tuple[Statement, ...]])
_ANY = msgspec.json.Decoder(list[Any])


def decode(data: bytes) -> Change:
    """Decode a log entry to its change, without any ``Stamp``.

    Raises:
        NewerRelease: its format is not ``FORMAT``.
        ValueError: the data is not a change.
    """
    try:
        version, statements = _DECODER.decode(data)
    except msgspec.MsgspecError as error:
        with suppress(msgspec.MsgspecError, IndexError):
            version = _ANY.decode(data)[0]
            if isinstance(version, int) and version > FORMAT:
                raise _newer(version) from None
        raise ValueError(f"not a change: {error}") from error
    if version != FORMAT:
        raise _newer(version)
    if statements and statements[-1].sql == _STAMP_SQL:
        statements = statements[:-1]
    return Change(statements)


def _newer(version: int) -> NewerRelease:
    """Build the error for a log entry whose format ``version`` this release cannot read."""
    return NewerRelease(f"the log holds a change of format {version}, this release knows {FORMAT}")
