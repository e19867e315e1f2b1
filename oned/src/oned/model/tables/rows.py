"""Builds SQL statements, and tracks which rows each one reads or writes.

A call must be repeated when a row that it read changes. So every statement is made from a statement
form: its SQL text, registered together with the columns that identify its rows. Calling a form with
values gives the statement. A read and a write conflict if they have a ``Key`` in common, so nothing
has to parse SQL.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from operator import itemgetter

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


type _Places = tuple[tuple[str, Callable[[Row], Value | Row]], ...]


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
    """Return a (name, getter) pair for each group of columns in ``lookups``, to build conflict
    keys.

    The name is the group's column names, joined by commas. The getter extracts the group's values
    from a tuple ordered like ``columns``. A group is skipped if ``columns`` lacks one of its
    columns.
    """
    return tuple(
        (",".join(lookup), itemgetter(*map(columns.index, lookup)))
        for lookup in lookups
        if set(lookup) <= set(columns)
    )


def _places(columns: Sequence[str]) -> _Places:
    """Return (name, getter of its value in a tuple) for each column that identifies a row."""
    return places(columns, [(column,) for column in columns if column in IDENTIFYING])


@cache
def insert(table: str, *columns: str) -> Form:
    """Return the form of an INSERT, whose parameters are the values of ``columns``."""
    marks = ", ".join("?" * len(columns))
    sql = f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({marks})"  # noqa: S608  # constants
    return register(Form(sql, table, _places(columns)))


@cache
def update(table: str, *columns: str, by: str) -> Form:
    """Return the form of an UPDATE. Its parameters are the new ``columns``, then the key ``by``."""
    changes = ", ".join(f"{column} = ?" for column in columns)
    sql = f"UPDATE {table} SET {changes} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((*columns, by))))


@cache
def delete(table: str, by: str) -> Form:
    """Return the form that deletes the rows with a given value in the column ``by``."""
    sql = f"DELETE FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((by,))))


@cache
def select(table: str, *columns: str, by: str) -> Form:
    """Return the form that selects ``columns`` of the rows with a given value in column ``by``."""
    sql = f"SELECT {', '.join(columns)} FROM {table} WHERE {by} = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places((by,)), _places(columns)))


@cache
def select_owned(table: str) -> Form:
    """Return the form that selects an object's ID by its name and owner.

    It conflicts with writes of that name for any owner: every write that could match includes the
    name.
    """
    sql = f"SELECT oid FROM {table} WHERE name = ? AND uid = ?"  # noqa: S608  # constants
    return register(Form(sql, table, _places(("name",)), _places(("oid",))))


@cache
def select_all(table: str) -> Form:
    """Return the form that selects ID and body of the objects in a JSON list of IDs.

    Only the rows that it finds are tracked for conflicts, so the objects must be known to exist.
    """
    sql = f"SELECT oid, body FROM {table} WHERE oid IN (SELECT value FROM json_each(?)) ORDER BY 1"  # noqa: S608
    return register(Form(sql, table, found=_places(("oid",))))


@cache
def search(table: str, sql: str) -> Form:
    """Return the form of a SELECT that conflicts with every write to the table."""
    return register(Form(sql, table, whole=True))


@cache
def loose(table: str, sql: str) -> Form:
    """Register and return a form for ``sql`` whose rows are not tracked for conflicts.

    As a read, it conflicts with nothing. As a write, it conflicts only with reads of the entire
    table.
    """
    return register(Form(sql, table))


def foreign(table: str, sql: str) -> Form:
    """Return the registered form of ``sql``, a statement copied from another zone's log.

    If there is none, register one whose individual rows are not tracked for conflicts.
    """
    return _FORMS.setdefault(sql, Form(sql, table))


def written(statement: Statement) -> list[Key]:
    """Return the keys that a statement writes: its table's, and those that identify its row."""
    sql, parameters = statement
    form = _FORMS[sql]
    keys = [Key(form.table)]
    for column, value_in in form.given:
        keys.append(Key(form.table, column, value_in(parameters)))
    return keys


def read(question: tuple[str, Row], answer: Iterable[Row]) -> list[Key]:
    """Return the keys that a SELECT depends on: the rows asked for, and those found.

    ``question`` is its SQL and parameters, and ``answer`` its result.
    """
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
