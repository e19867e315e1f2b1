"""Digests of rows as they are on the disk, range by range, to be compared between servers.

SQLite checks the structure of its pages and not what they hold: a text in which a disk has changed
a letter is read as if it had always been so. The same rows at the same log index have the same
digest on every server, so a difference says that one of them holds something else.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any, NamedTuple, Self, TypeAlias

import msgspec

from oned.model.tables.entry import Value
from oned.storage import levels, tables
from oned.storage.engine import Connection, DriverError, translated
from oned.storage.levels import Source

RANGE_ROWS = 1000
RANGE_BYTES = 1 << 20
"""A range ends with the row that reaches either: reading it takes some ten milliseconds."""

_ENCODER = msgspec.msgpack.Encoder()


class Range(NamedTuple):
    """Rows of one table: behind the key ``after``, up to the key ``until``; None is open.

    A key of several columns is given as a JSON array.
    """

    table: str
    after: Value = None
    until: Value = None

    @property
    def is_first(self) -> bool:
        """Whether a look at all tables begins with this one."""
        return self.after is None and self.table == next(iter(tables.REPLICATED))

    @property
    def is_last(self) -> bool:
        """Whether a look at all tables is complete with this one."""
        return self.until is None and self.table == next(reversed(tables.REPLICATED))


Compare: TypeAlias = Callable[[str, Callable[[Source], str]], None]
"""Given a table and what makes a digest of a part of it: compares this server's two copies."""


class ReadBack:
    """The tables at one log index, read from the disk while writes go on; to be closed soon.

    May be used in any thread, by one at a time.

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
        """SHA-256 over the rows of a range, in the order of their keys.

        Empty for a table that this release does not have.
        """
        if which.table not in tables.REPLICATED:
            return ""
        self._forget_cache(restart=which.is_first)
        self._digested = which
        return _digest(self._rows(which))

    def following(self, previous: Range | None) -> Range:
        """The range to look at after ``previous``; behind the last table comes the first."""
        names = levels.replicated(self._connection)
        table, after = names[0], None
        if previous is not None and previous.until is not None:
            table, after = previous.table, previous.until
        elif previous is not None:
            table = names[(names.index(previous.table) + 1) % len(names)]
        rows = size = 0
        for row in self._rows(Range(table, after)):
            rows, size = rows + 1, size + sum(len(each) for each in row if isinstance(each, bytes))
            if rows >= RANGE_ROWS or size >= RANGE_BYTES:
                return Range(table, after, _bound(row[: tables.KEY_WIDTHS.get(table, 1)]))
        return Range(table, after)

    def _rows(self, which: Range) -> Iterator[tuple[Any, ...]]:
        return _rows(self._connection, which)


def _bound(key: tuple[Any, ...]) -> Value:
    values: list[Value] = [each.decode() if isinstance(each, bytes) else each for each in key]
    return values[0] if len(values) == 1 else json.dumps(values)


def _rows(source: Source, which: Range) -> Iterator[tuple[Any, ...]]:
    columns, width = tables.REPLICATED[which.table], tables.KEY_WIDTHS.get(which.table, 1)
    key, marks = ", ".join(columns[:width]), ", ".join("?" * width)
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
    found = hashlib.sha256()
    for row in rows:
        found.update(_ENCODER.encode(row))
    return found.hexdigest()
