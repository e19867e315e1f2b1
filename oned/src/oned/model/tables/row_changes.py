"""What an entry of the log does to each row, as values.

The log holds SQL, which people read and any database runs. Code that follows the zone's
content (accounting, hooks, caches, drivers) gets these values instead, and parses no SQL.
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

from oned.model.tables.entry import Value

type Columns = Mapping[str, Value]


class RowChange(NamedTuple):
    """The change of one row, in a table that has a subscriber.

    Attributes:
        key: its primary key; a JSON array if that has several columns.
        before: its columns; None when there was no such row.
        after: the same; None when there is none any more.
    """

    table: str
    key: Value
    before: Columns | None
    after: Columns | None


class Subject(NamedTuple):
    """The row that a statement is about: its ``column`` equals one of the parameters."""

    table: str
    column: str
    parameter: int


@lru_cache(1024)
def subject(sql: str) -> Subject | None:
    """Return the table, column and parameter index that identify the row a statement writes.

    Return None unless it is an INSERT, or an UPDATE or DELETE with a WHERE clause. The result is
    only right for the statements that servers generate, which all name the row in the same places.
    """
    match sql.split():
        case ["INSERT", "INTO", table, first, *_]:
            return Subject(table, first.strip("(,)"), 0)
        case ["UPDATE", table, "SET", *rest] if "WHERE" in rest[:-1]:
            at = rest.index("WHERE")
            return Subject(table, rest[at + 1], " ".join(rest[:at]).count("?"))
        case ["DELETE", "FROM", table, "WHERE", column, *_]:
            return Subject(table, column, 0)
        case _:
            return None
