"""SQL with its values written out: for people, and for engines that take no parameters.

Standard SQL: only the quote is special in a text, and is doubled.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache

from oned.model.tables.entry import Value


@lru_cache(maxsize=1024)
def _parts(sql: str) -> list[str]:
    return sql.split("?")


def literal(value: Value) -> str:
    """A value as SQL."""
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return "NULL" if value is None else str(int(value))


def written_out(
    sql: str, parameters: Sequence[Value], literal: Callable[[Value], str] = literal
) -> str:
    """A statement with its values in the places of the question marks.

    No statement of ours has one in a text: values are parameters.

    Raises:
        ValueError: there are more or fewer values than places.
    """
    parts = _parts(sql)
    if len(parts) != len(parameters) + 1:
        raise ValueError(f"{len(parameters)} values for: {sql}")
    values = (*map(literal, parameters), "")
    return "".join([text for pair in zip(parts, values, strict=True) for text in pair])
