"""Statements on single rows, and which rows each one is about.

A decision must be made again when a row that it read changes. So the statements are made here, of
a table and its columns, and each text is remembered with the columns that identify a row: nothing
has to parse SQL.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from typing import TypeAlias

from msgspec import Struct

from oned.model.tables.entry import Row, Statement, Value

IDENTIFYING = frozenset({"oid", "name", "user_oid", "group_oid"})
"""Columns whose value stands for a row, or for there being none."""


class Key(Struct, frozen=True):
    """What a decision can rest on, or a change can touch: a row by one of its columns.

    Without a column it is the table as a whole.
    """

    table: str
    column: str = ""
    value: Value = None


_Places: TypeAlias = tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class Form:
    """A statement without its values.

    Attributes:
        given: identifying columns, and where their values stand among the parameters.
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


def _known(form: Form) -> Form:
    _FORMS[form.sql] = form
    return form


def _places(columns: Iterable[str]) -> _Places:
    return tuple((column, at) for at, column in enumerate(columns) if column in IDENTIFYING)


@cache
def insert(table: str, *columns: str) -> Form:
    """``INSERT``: its values are those of the columns."""
    marks = ", ".join("?" * len(columns))
    sql = f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({marks})"  # noqa: S608  # constants
    return _known(Form(sql, table, _places(columns)))


@cache
def update(table: str, *columns: str, by: str) -> Form:
    """``UPDATE`` of the row with a value in the column ``by``, which comes last."""
    changes = ", ".join(f"{column} = ?" for column in columns)
    sql = f"UPDATE {table} SET {changes} WHERE {by} = ?"  # noqa: S608  # constants
    return _known(Form(sql, table, _places((*columns, by))))


@cache
def delete(table: str, by: str) -> Form:
    """``DELETE`` of the row with a value in the column ``by``."""
    sql = f"DELETE FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return _known(Form(sql, table, _places((by,))))


@cache
def select(table: str, *columns: str, by: str) -> Form:
    """``SELECT`` of the row with a value in the column ``by``."""
    sql = f"SELECT {', '.join(columns)} FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return _known(Form(sql, table, _places((by,)), _places(columns)))


@cache
def select_owned(table: str) -> Form:
    """``SELECT`` of the id of the row with a name and an owner.

    It depends on that name whoever owns it: every write that could match names it.
    """
    sql = f"SELECT oid FROM {table} WHERE name = ? AND uid = ?"  # noqa: S608  # constants
    return _known(Form(sql, table, _places(("name",)), _places(("oid",))))


@cache
def select_all(table: str) -> Form:
    """``SELECT`` of id and body of the objects in a JSON list of ids; they are known to exist."""
    sql = f"SELECT oid, body FROM {table} WHERE oid IN (SELECT value FROM json_each(?)) ORDER BY 1"  # noqa: S608
    return _known(Form(sql, table, found=_places(("oid",))))


@cache
def search(table: str, sql: str) -> Form:
    """A ``SELECT`` that looks at the whole table."""
    return _known(Form(sql, table, whole=True))


@cache
def loose(table: str, sql: str) -> Form:
    """A statement that holds whatever happens to the rows beside it: nobody waits for it."""
    return _known(Form(sql, table))


def written(statement: Statement) -> Iterator[Key]:
    """What a statement of this module changes."""
    form = _FORMS[statement.sql]
    yield Key(form.table)
    for column, at in form.given:
        yield Key(form.table, column, statement.parameters[at])


def read(question: Statement, answer: Iterable[Row]) -> Iterator[Key]:
    """What a ``SELECT`` of this module looked at: the rows asked for, and those found."""
    form = _FORMS[question.sql]
    if form.whole:
        yield Key(form.table)
    for column, at in form.given:
        yield Key(form.table, column, question.parameters[at])
    if form.found:
        for row in answer:
            for column, at in form.found:
                yield Key(form.table, column, row[at])
