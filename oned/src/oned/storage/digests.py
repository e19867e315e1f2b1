"""Digests of the rows on disk, range by range, for comparison between servers.

SQLite checks the structure of its pages but not their content, so a flipped bit in a text goes
unnoticed. At the same log index, all servers have the same rows, so different digests mean that one
of them is corrupt.
"""

import hashlib
import json
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any, NamedTuple, Self

import msgspec

from oned.model.tables.entry import Value
from oned.storage import levels, tables
from oned.storage.engine import Connection, DriverError, translated
from oned.storage.levels import Source

RANGE_ROWS = 1000
RANGE_BYTES = 1 << 20
"""A range ends at the row that reaches either limit. Reading one takes about ten milliseconds."""

_ENCODER = msgspec.msgpack.Encoder()


class Range(NamedTuple):
    """The rows of one table with ``after`` < key <= ``until``. None means unbounded.

    A key of several columns is given as a JSON array.
    """

    table: str
    after: Value = None
    until: Value = None

    @property
    def is_first(self) -> bool:
        """Whether this range starts a pass over all tables."""
        return self.after is None and self.table == next(iter(tables.REPLICATED))

    @property
    def is_last(self) -> bool:
        """Whether this range completes a pass over all tables."""
        return self.until is None and self.table == next(reversed(tables.REPLICATED))


type Compare = Callable[[str, Callable[[Source], str]], None]
"""Compares part of a table with the MySQL mirror, given the table and a digest function."""


class ReadBack:
    """The tables at one log index, read from disk while writes continue. Close it soon.

    Any thread may use it, but only one at a time.

    Raises:
        StorageError: the database cannot be read, or is damaged.
    """

    def __init__(
        self,
        connection: Connection,
        forget_cache: Callable[..., None],
        compare: Compare | None = None,
    ) -> None:
        self._connection = connection
        self._forget_cache = forget_cache
        self._compare = compare
        self._digested: Range | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Close the connection, and ask the MySQL mirror, if any, to compare the digested range.

        After an error in the block, nothing is compared. SQLite and OS errors are raised as
        ``StorageError``.
        """
        self._connection.close()
        try:
            if error is not None:
                raise error
            which = self._digested
            if self._compare is not None and which is not None:
                self._compare(which.table, lambda source: _digest(_rows(source, which)))
        except (DriverError, OSError) as failed:
            raise translated(failed, "read the database back") from failed

    def digest(self, which: Range) -> str:
        """Return the SHA-256 of a range's rows in key order, or "" if the table is unknown.

        This first drops part of the file from the page cache, so that reads eventually reach the
        disk.
        """
        if which.table not in tables.REPLICATED:
            return ""
        self._forget_cache(restart=which.is_first)
        self._digested = which
        return _digest(self._rows(which))

    def following(self, previous: Range | None) -> Range:
        """Return the range after ``previous``, wrapping from the last table to the first."""
        names = levels.replicated(self._connection)
        table = names[0]
        after = None
        if previous is not None and previous.until is not None:
            table = previous.table
            after = previous.until
        elif previous is not None:
            table = names[(names.index(previous.table) + 1) % len(names)]
        rows = size = 0
        for row in self._rows(Range(table, after)):
            rows = rows + 1
            size = size + sum(len(value) for value in row if isinstance(value, bytes))
            if rows >= RANGE_ROWS or size >= RANGE_BYTES:
                return Range(table, after, _bound(row[: tables.KEY_WIDTHS.get(table, 1)]))
        return Range(table, after)

    def _rows(self, which: Range) -> Iterator[tuple[Any, ...]]:
        """Return an iterator over a range's rows in key order, with texts as bytes."""
        return _rows(self._connection, which)


def _bound(key: tuple[Any, ...]) -> Value:
    """Convert a row's key to a bound of a ``Range``: its only value, or a JSON array of several."""
    values: list[Value] = [value.decode() if isinstance(value, bytes) else value for value in key]
    return values[0] if len(values) == 1 else json.dumps(values)


def _rows(source: Source, which: Range) -> Iterator[tuple[Any, ...]]:
    """Select a range's rows from ``source``, in key order."""
    columns = tables.REPLICATED[which.table]
    width = tables.KEY_WIDTHS.get(which.table, 1)
    key = ", ".join(columns[:width])
    marks = ", ".join("?" * width)
    conditions = []
    values: list[Value] = []
    for sign, bound in ((">", which.after), ("<=", which.until)):
        if bound is not None:
            conditions.append(f"({key}) {sign} ({marks})")
            values += [bound] if width == 1 else json.loads(str(bound))
    rows: Iterator[tuple[Any, ...]] = source.execute(
        f"SELECT {', '.join(columns)} FROM {which.table}"  # noqa: S608
        f" WHERE {' AND '.join(conditions) or 'TRUE'} ORDER BY {key}",
        values,
    )
    return rows


def _digest(rows: Iterator[tuple[Any, ...]]) -> str:
    """Return the hexadecimal SHA-256 of the rows, encoded as MessagePack."""
    sha256 = hashlib.sha256()
    for row in rows:
        sha256.update(_ENCODER.encode(row))
    return sha256.hexdigest()
