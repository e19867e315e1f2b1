"""Finds objects by content: SQL searches their XML, and a predicate verifies each hit."""

from collections.abc import Callable, Collection, Iterator

from oned.model.pools.objects import PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader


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
