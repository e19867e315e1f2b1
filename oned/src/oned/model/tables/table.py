"""Declares a replicated table once, for its schema, its reads and the SQL of its changes.

Each statement is registered as a ``Form``: its SQL text, with the columns by which conflicts
between reads and writes are detected. Methods that return a ``Statement`` do not execute it.
"""

# ruff: noqa: S608  # names of tables and columns are constants

from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from msgspec import Struct

from oned.base.constants import FLOOR
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Row, Statement, Value
from oned.model.tables.rows import Form

Names = tuple[str, ...]

DECLARED: dict[str, Table[Any]] = {}
"""Every ``Table`` that was imported; ``oned.resources.catalogue`` imports all."""

BY_KEY: dict[str, Layout] = {}
"""The statements that are limited to one value of the first key column, each with its table."""

SELECT_ONE: set[str] = set()
"""The statements that read one row by its whole primary key, however many columns that has."""


class Layout:
    """The columns of a table, and the statements for one of its rows.

    Args:
        name: the table's name.
        columns: all columns, those of the primary key first.
        key: the number of columns in the primary key.
        lookups: other groups of columns by which decisions find rows. A write conflicts with the
            lookups that match its new values, and with those that found its row.
        level: the first zone level that has the table.
        shared: whether a federation shares any of its rows between zones. A test demands a choice.
    """

    def __init__(
        self,
        name: str,
        columns: Names,
        *,
        key: int,
        lookups: Sequence[Names],
        level: int = FLOOR,
        shared: bool | None = None,
    ) -> None:
        """Describe a table, and register the forms that select, insert, update and delete its rows.

        The first ``key`` columns are the primary key. ``lookups`` are further column groups by
        which rows are found. ``level`` is the first zone level (format version) that has the table,
        and ``shared`` says whether a federation shares its rows.
        """
        self.name = name
        self.columns = columns
        self.level = level
        self.shared = shared
        self.key = columns[:key]
        rest = columns[key:]
        self._lookups = tuple(dict.fromkeys((self.key, *lookups)))
        self._select = f"SELECT {', '.join(columns)} FROM {name}"
        where = _where(self.key)
        marks = ", ".join("?" * len(columns))
        self.select_one = self._form(self._select + where, self.key, [self.key]).sql
        self._insert = self._form(
            f"INSERT INTO {name} ({', '.join(columns)}) VALUES ({marks})", columns
        )
        self._deletes = {
            end: self._form(f"DELETE FROM {name}{_where(columns[:end])}", columns[:end])
            for end in range(1, key + 1)
        }
        assignments = ", ".join(f"{column} = ?" for column in rest)
        self._update = self._form(f"UPDATE {name} SET {assignments}{where}", rest + self.key)
        self.body_at = columns.index("body") if "body" in rest else 0
        if self.body_at:
            self.update_body = f"UPDATE {name} SET body = ?{where}"
            self._form(self.update_body, ("body", *self.key))
            BY_KEY[self.update_body] = self
        for form in (self._insert, self._update, *self._deletes.values()):
            BY_KEY[form.sql] = self
        SELECT_ONE.add(self.select_one)
        if key == 1:
            BY_KEY[self.select_one] = self

    def _form(self, sql: str, parameters: Names, lookups: Sequence[Names] = ()) -> Form:
        """Register and return the form of ``sql``. ``parameters`` names the column of each ``?``.

        Conflicts are detected on the column groups in ``lookups``. The default is the primary key
        and all of the table's lookups.
        """
        given = rows.places(parameters, lookups or self._lookups)
        return rows.register(Form(sql, self.name, given))

    def read(self, reader: Reader, key: Row) -> Row | None:
        """Return the columns of the row with this key, if there is one."""
        matches = reader.rows(self.select_one, key)
        return matches[0] if matches else None

    def insert(self, row: Row) -> Statement:
        return Statement(self._insert.sql, tuple(row))

    def update(self, row: Row, before: Row = ()) -> Statement:
        """Return the UPDATE that stores ``row``.

        If ``row`` differs from the stored row ``before`` only in the column ``body``, just that
        column is set, so no index is rewritten needlessly.
        """
        width = len(self.key)
        at = self.body_at
        if at and row[:at] == before[:at] and row[at + 1 :] == before[at + 1 :]:
            return Statement(self.update_body, (row[at], *row[:width]))
        return Statement(self._update.sql, row[width:] + row[:width])

    def delete(self, key: Row) -> Statement:
        """Render a DELETE of the rows whose primary key begins with ``key``."""
        return Statement(self._deletes[len(key)].sql, key)

    def written(self, reader: Reader, statement: Statement) -> tuple[Row, Row | None]:
        """Return the key that one of this table's statements writes, and the resulting row.

        For a DELETE the row is None, and the key may be only a prefix.
        """
        sql, values = statement
        width = len(self.key)
        at = self.body_at
        if sql == self._insert.sql:
            return values[:width], values
        if sql == self._update.sql:
            return values[-width:], values[-width:] + values[:-width]
        if at and sql == self.update_body:
            before = self.read(reader, values[1:])
            return values[1:], before and (*before[:at], values[0], *before[at + 1 :])
        assert sql == self._deletes[len(values)].sql, sql
        return values, None

    def row_after(self, statement: Statement, before: Row | None) -> Row | None:
        """Return the row that one of this table's statements leaves in place of ``before``.

        None means that there is no such row.
        """
        sql, values = statement
        if sql == self._insert.sql:
            return values
        if before is None or sql.startswith("DELETE"):
            return None
        if sql == self._update.sql:
            return before[: len(self.key)] + values[: -len(self.key)]
        return (*before[: self.body_at], values[0], *before[self.body_at + 1 :])

    def body_in(self, statement: Statement) -> str:
        """Return the body that one of this table's statements writes; empty for a DELETE."""
        at = {
            self._insert.sql: self.body_at,
            self._update.sql: self.body_at - len(self.key),
            self.update_body: 0,
        }.get(statement.sql)
        return "" if at is None else str(statement.parameters[at])


UNREAD: Row = ()
"""``Write.before`` of a row that the decision did not read, so as not to wait for it."""


class Write(Struct, frozen=True):
    """The change of one row. ``before`` is None for a new row, and ``after`` for a deleted one."""

    table: Layout
    key: Row
    before: Row | None
    after: Row | None

    def statement(self) -> Statement:
        """Return the INSERT, UPDATE or DELETE that makes this change of one row."""
        if self.after is None:
            return self.table.delete(self.key)
        if self.before is None:
            return self.table.insert(self.after)
        return self.table.update(self.after, self.before)


class Table[R: Row](Layout):
    """A table other than a pool. Write it through ``Draft``; run `make tables` after declaring it.

    Args:
        name: the table's name.
        row: a ``NamedTuple`` of ``int`` and ``str`` columns, those of the primary key first.
            A text in a key or index has at most 128 characters.
        level: the first zone level that has the table.
        shared: whether a federation shares any of its rows between zones. A test demands a choice.
        key: the number of columns in the primary key.
        indexes: further columns for ``find``.
        unique: the columns of each unique constraint, by its name.
        has_counter: ``Draft.new_id`` allocates ids for it, starting at 1.
        is_history: its rows copy parts of objects that the same change writes. They do not count
            towards the change's size limit, so that they cannot make a call fail.
    """

    def __init__(
        self,
        name: str,
        row: type[R],
        *,
        level: int = FLOOR,
        shared: bool | None = None,
        key: int = 1,
        indexes: tuple[Names, ...] = (),
        unique: Mapping[str, Names] | None = None,
        has_counter: bool = False,
        is_history: bool = False,
    ) -> None:
        """Declare a table whose columns are the fields of the named tuple ``row``.

        This registers its forms, and adds it to ``DECLARED``. The first ``key`` columns are the
        primary key. ``level`` is the first zone level (format version) that has the table, and
        ``shared`` says whether a federation shares its rows.
        """
        columns: Names = cast("Any", row)._fields
        prefixes = [
            index[: end + 1] for index in (columns[:key], *indexes) for end in range(len(index))
        ]
        super().__init__(name, columns, key=key, lookups=prefixes, level=level, shared=shared)
        self.row = row
        self.indexes = indexes
        self.has_counter = has_counter
        self.is_history = is_history
        self.unique = unique or {}
        self._make: Callable[[Sequence[Value]], R] = cast("Any", row)._make
        self._finders = {frozenset(by): (by, self._finder(by)) for by in ((), *prefixes)}
        self._counters = [
            self._lookup(f"SELECT COUNT(*) FROM {name}{_where(columns[:end])}", columns[:end])
            for end in range(key + 1)
        ]
        BY_KEY[self._finder(columns[:1]).sql] = self
        DECLARED[name] = self

    def _finder(self, by: Names) -> Form:
        """Register and return a SELECT by the columns ``by``, in key order, with a LIMIT."""
        return self._lookup(
            f"{self._select}{_where(by)} ORDER BY {', '.join(self.key)} LIMIT ?", by
        )

    def _lookup(self, sql: str, by: Names) -> Form:
        """Register and return the form of a SELECT that filters on the columns ``by``.

        Without any columns, it conflicts with every write to the table.
        """
        # Every write names its key, but not the former values of its other columns.
        in_results = () if set(by) <= set(self.key) else rows.places(self.columns, [self.key])
        in_parameters = rows.places(by, [by]) if by else ()
        return rows.register(Form(sql, self.name, in_parameters, in_results, whole=not by))

    def get(self, reader: Reader, *key: Value) -> R | None:
        """Return the row with this key, if there is one."""
        values = self.read(reader, key)
        return None if values is None else self._make(values)

    def find(self, reader: Reader, /, *, limit: int | None = None, **where: Value) -> list[R]:
        """Return up to ``limit`` rows whose columns have the values in ``where``, in key order.

        The columns in ``where`` must be a prefix of the primary key or of an index.
        """
        by, form = self._finders[frozenset(where)]
        values = (*[where[column] for column in by], -1 if limit is None else limit)
        return list(map(self._make, reader.rows(form.sql, values)))

    def count(self, reader: Reader, *prefix: Value) -> int:
        """Count the rows whose key begins with ``prefix``."""
        return int(reader.rows(self._counters[len(prefix)].sql, prefix)[0][0] or 0)

    def query(self, sql: str, *, prefix: int) -> Form:
        """Register and return the form of the custom SELECT ``sql``.

        Its first ``prefix`` parameters must be the values of the first key columns. It then
        conflicts with writes of the rows that have this key prefix.
        """
        return self._lookup(sql, self.key[:prefix])


def _where(columns: Names) -> str:
    """Return a WHERE clause that compares each column with a parameter; "" for no columns."""
    return " WHERE " + " AND ".join(f"{column} = ?" for column in columns) if columns else ""
