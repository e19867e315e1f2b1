"""One API call's change: SQL statements with parameters, as they stand in the log.

Statements use ``?`` for parameters and must be deterministic: values are bound on
the leader, no NOW(), no RANDOM(), nothing that depends on the order of rows. They
are portable between the databases that we support.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol, TypeAlias

import msgspec

from oned.errors import NewerRelease

Value: TypeAlias = str | int | None
Row: TypeAlias = tuple[Value, ...]

FORMAT = 1
"""Version of the encoding, first element of every encoded change."""


class Reader(Protocol):
    """Reads of this server's own tables, all of them at one point of the log."""

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """All rows of a SELECT with ``?`` parameters."""
        ...

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row, None, None]:
        """The same one by one, as they were when the first was read, however long it takes.

        Close it when you are done: what was written meanwhile is kept until then.
        """
        ...


class Statement(NamedTuple):
    """One SQL statement with its parameters."""

    sql: str
    parameters: tuple[Value, ...] = ()


@dataclass(frozen=True, slots=True)
class Change:
    """The statements of one call, applied in one transaction or not at all."""

    statements: tuple[Statement, ...] = ()

    def __add__(self, other: Change) -> Change:
        return Change(self.statements + other.statements)


def encode(change: Change) -> bytes:
    """The change as JSON text: ``[1,[["INSERT …",["a",1]],…]]``; readable in the log."""
    return msgspec.json.encode((FORMAT, change.statements))


_DECODER = msgspec.json.Decoder(tuple[int, tuple[Statement, ...]])
_ANY = msgspec.json.Decoder(list[Any])


def decode(data: bytes) -> Change:
    """The change in a log entry.

    Raises:
        NewerRelease: it has a newer format.
        ValueError: the data is no change.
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
    return Change(statements)


def _newer(version: int) -> NewerRelease:
    return NewerRelease(f"the log holds a change of format {version}, this release knows {FORMAT}")
