"""Inlines parameters into SQL, for display and for MySQL.

This is standard SQL: only the quote is special in a string, and it is doubled.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache

from oned.model.tables.entry import Value


@lru_cache(maxsize=1024)
def _parts(sql: str) -> list[str]:
    """Split a statement at its ``?`` placeholders."""
    return sql.split("?")


def literal(value: Value) -> str:
    """Return a value as an SQL literal."""
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return "NULL" if value is None else str(int(value))


def written_out(
    sql: str, parameters: Sequence[Value], literal: Callable[[Value], str] = literal
) -> str:
    """Replace a statement's placeholders with its values.

    No statement has a question mark inside a string, because all values are parameters.

    Raises:
        ValueError: the numbers of values and placeholders differ.
    """
    parts = _parts(sql)
    if len(parts) != len(parameters) + 1:
        raise ValueError(f"{len(parameters)} values for: {sql}")
    values = (*map(literal, parameters), "")
    return "".join([text for pair in zip(parts, values, strict=True) for text in pair])
