"""Statements on single rows, and which rows each one is about.

A decision must be made again when a row that it read changes. So the statements are made here, of
a table and its columns, and each text is remembered with the columns that identify a row: nothing
has to parse SQL.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from operator import itemgetter
from typing import TypeAlias

from msgspec import Struct

from oned.model.tables.entry import Row, Statement, Value

IDENTIFYING = frozenset({"oid", "name", "user_oid", "group_oid"})
"""Columns whose value stands for a row, or for there being none."""


class Key(Struct, frozen=True):
    """The rows with given column values, which a decision depends on or a change touches.

    Several columns are joined by commas, and their value is a tuple. No column means the table.
    """

    table: str
    column: str = ""
    value: Value | Row = None


_Places: TypeAlias = tuple[tuple[str, Callable[[Row], Value | Row]], ...]


@dataclass(frozen=True, slots=True)
class Form:
    """A statement without its values.

    Attributes:
        given: identifying columns, each with a getter of its value in the parameters.
        found: the same in the rows that a SELECT finds.
        whole: it looks at the whole table.
    """

    sql: str
    table: str
    given: _Places = ()
    found: _Places = ()
    whole: bool = False

    def __call__(self, *values: Value) -> Statement:
        return Statement(self.sql, values)


_FORMS: dict[str, Form] = {}


def register(form: Form) -> Form:
    """Record a form, so that ``read`` and ``written`` recognize its statements."""
    _FORMS[form.sql] = form
    return form


def places(columns: Sequence[str], lookups: Iterable[Sequence[str]]) -> _Places:
    """Build a getter for each group of columns in ``lookups`` that ``columns`` contains."""
    return tuple(
        (",".join(lookup), itemgetter(*map(columns.index, lookup)))
        for lookup in lookups
        if set(lookup) <= set(columns)
    )


def _places(columns: Sequence[str]) -> _Places:
    return places(columns, [(column,) for column in columns if column in IDENTIFYING])


@cache
def insert(table: str, *columns: str) -> Form:
    """``INSERT``: its values are those of the columns."""
    marks = ", ".join("?" * len(columns))
    sql = f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({marks})"  # noqa: S608  # constants
    return register(Form(sql, table, _places(columns)))


@cache
def update(table: str, *columns: str, by: str) -> Form:
    """``UPDATE`` of the row with a value in the column ``by``, which comes last."""
    changes = ", ".join(f"{column} = ?" for column in columns)
    sql = f"UPDATE {table} SET {changes} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((*columns, by))))


@cache
def delete(table: str, by: str) -> Form:
    """``DELETE`` of the row with a value in the column ``by``."""
    sql = f"DELETE FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((by,))))


@cache
def select(table: str, *columns: str, by: str) -> Form:
    """``SELECT`` of the row with a value in the column ``by``."""
    sql = f"SELECT {', '.join(columns)} FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((by,)), _places(columns)))


@cache
def select_owned(table: str) -> Form:
    """``SELECT`` of the id of the row with a name and an owner.

    It depends on that name whoever owns it: every write that could match names it.
    """
    sql = f"SELECT oid FROM {table} WHERE name = ? AND uid = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places(("name",)), _places(("oid",))))


@cache
def select_all(table: str) -> Form:
    """``SELECT`` of id and body of the objects in a JSON list of ids; they are known to exist."""
    sql = f"SELECT oid, body FROM {table} WHERE oid IN (SELECT value FROM json_each(?)) ORDER BY 1"  # noqa: S608
    return register(Form(sql, table, found=_places(("oid",))))


@cache
def search(table: str, sql: str) -> Form:
    """A ``SELECT`` that looks at the whole table."""
    return register(Form(sql, table, whole=True))


@cache
def loose(table: str, sql: str) -> Form:
    """Build an untracked statement: it conflicts with no other, so no call waits for it."""
    return register(Form(sql, table))


def foreign(table: str, sql: str) -> Form:
    """Return the form of a statement from another zone's log; untracked if it is not known here."""
    return _FORMS.setdefault(sql, Form(sql, table))


def written(statement: Statement) -> list[Key]:
    """What a statement of this module changes."""
    sql, parameters = statement
    form = _FORMS[sql]
    keys = [Key(form.table)]
    for column, value_in in form.given:
        keys.append(Key(form.table, column, value_in(parameters)))
    return keys


def read(question: tuple[str, Row], answer: Iterable[Row]) -> list[Key]:
    """What a ``SELECT`` of this module looked at: the rows asked for, and those found."""
    sql, parameters = question
    form = _FORMS[sql]
    keys = [Key(form.table)] if form.whole else []
    for column, value_in in form.given:
        keys.append(Key(form.table, column, value_in(parameters)))
    if form.found:
        keys += [
            Key(form.table, by, value_in(row)) for row in answer for by, value_in in form.found
        ]
    return keys
