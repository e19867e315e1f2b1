"""Finds objects by content: SQL searches their XML, and a predicate verifies each hit."""

from collections.abc import Callable, Collection, Iterator
from typing import Any

from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader

_WINDOW = 32
"""The objects that one query of ``windows`` searches."""
_NEXT = (
    "SELECT max(oid), sum(size) FROM"
    " (SELECT oid, length(CAST(body AS BLOB)) AS size FROM {} WHERE oid > ? ORDER BY oid LIMIT ?)"
)
_HITS = (
    "SELECT oid, uid, body FROM {} WHERE oid > ? AND oid <= ?"
    " AND (instr(body, ?) OR instr(body, ?)) ORDER BY oid"
)


def matching[T: PoolObject](
    reader: Reader,
    model: type[T],
    stored: str,
    is_wanted: Callable[[T], object],
    *,
    among: Collection[int] | None = None,
    form: Callable[[str, str], rows.Form] = rows.search,
) -> Iterator[T]:
    """Yield the objects whose XML contains ``stored`` and that pass ``is_wanted``, in ID order.

    Args:
        reader: the tables.
        model: what to find.
        stored: text that each wanted body contains, such as ``BodyPath.written`` returns.
        is_wanted: verifies each hit, because a user may have written that text anywhere.
        among: the IDs to look at, instead of all.
        form: ``rows.loose`` if the search must not wait for changes of the table.
    """
    table = model.KIND.table
    ids = () if among is None else (str(sorted(among)),)
    chosen = " AND oid IN (SELECT value FROM json_each(?))" if ids else ""
    sql = f"SELECT oid FROM {table} WHERE instr(body, ?){chosen} ORDER BY oid"  # noqa: S608
    for (oid,) in reader.rows(*form(table, sql)(stored, *ids)):
        if (candidate := model.load(reader, int(oid or 0))) and is_wanted(candidate):
            yield candidate


def may_contain(*words: str) -> str:
    """Return an SQL condition that skips the bodies without any of these constant words."""
    return "(" + " OR ".join(f"instr(body, '{word}')" for word in words) + ")"


def windows(
    reader: Reader, kind: Kind, text: str, other_text: str
) -> Iterator[tuple[int, list[tuple[int, int, str]]]]:
    """Search a pool for either text, a few objects at a time, so that the caller can pause.

    Yields the bytes searched, and the ID, owner and unparsed body of each hit, which the caller
    must verify. The search waits for no change.
    """
    following, hits = (rows.loose(kind.table, sql.format(kind.table)) for sql in (_NEXT, _HITS))
    after: Any = -1
    while (window := reader.rows(*following(after, _WINDOW))[0])[0] is not None:
        found: Any = reader.rows(*hits(after, window[0], text, other_text))
        yield int(window[1] or 0), found
        after = window[0]
