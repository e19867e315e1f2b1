"""Looks up objects' names by ID, and IDs by name, among the objects that a user may see.

An *audit noun* is an object type as audit records spell it, such as "vm" or "vnet".
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any
from unicodedata import normalize

from oned.console.viewer import Viewer
from oned.model.audit import comparing
from oned.model.calls import access
from oned.model.pools.objects import MODELS, Kind
from oned.resources.zone.audit import in_any_case
from oned.transactions.fair_scheduling import pause

NAMESAKES_MAX = 10
"""The most objects of one type that a search for a name returns, the newest first."""
_STEP = 2000
_SUMMARIZED = 10


@cache
def kinds() -> dict[str, Kind]:
    """Return the kinds of objects, by their types in audit records, such as "vnet"."""
    return {comparing.type_of(model.KIND): model.KIND for model in MODELS.values()}


def distinct_labels(objects: Iterable[tuple[int, str, str]]) -> dict[int, str]:
    """Return a label by ID for each ``(id, name, owner)``, such that no two look the same.

    A unique name is its own label. Namesakes get their owner, and their ID if that is not enough.
    """
    entries = {oid: (name, owner) for oid, name, owner in objects}
    labels = {oid: name for oid, (name, _) in entries.items()}
    for oid in _lookalikes(labels):
        labels[oid] = " · ".join(filter(None, entries[oid]))
    numbered = labels | {oid: f"{labels[oid]} · #{oid}" for oid in _lookalikes(labels)}
    if _lookalikes(numbered):  # A name imitates another object's label.
        return {oid: f"{label} · #{oid}" for oid, label in labels.items()}
    return numbered


def _lookalikes(labels: Mapping[int, str]) -> list[int]:
    """Return the IDs whose label equals another, ignoring case, spaces and invisible characters."""
    shapes = {
        oid: "".join(filter(str.isprintable, normalize("NFKC", label).casefold())).replace(" ", "")
        for oid, label in labels.items()
    }
    counts = Counter(shapes.values())
    return [oid for oid, shape in shapes.items() if counts[shape] > 1]


class Names:
    """Looks up the names that one user may see. It caches their rights, so use it for one read."""

    def __init__(self, viewer: Viewer) -> None:
        self._call = viewer.call()
        self._visible: dict[str, access.Condition] = {}

    def of(self, noun: str, oid: int | None) -> str | None:
        """Return an object's name, or None if it does not exist or the user may not see it."""
        names = self._select(noun, "name", "oid = ?", oid) if noun in kinds() else ()
        return str(names[0]) if names else None

    def labels(self, noun: str, ids: Iterable[int]) -> dict[int, str]:
        """Return ``distinct_labels`` for those of the objects that exist and the user may see."""
        names = {oid: name for oid in dict.fromkeys(ids) if (name := self.of(noun, oid))}
        if not _lookalikes(names):
            return names
        owner = f"(SELECT name FROM user_pool AS o WHERE o.oid = {kinds()[noun].table}.uid)"  # noqa: S608
        return distinct_labels(
            (oid, name, self._select(noun, owner, "oid = ?", oid)[0] or "")
            for oid, name in names.items()
        )

    def add(self, rows: Iterable[dict[str, Any]], **nouns: str) -> None:
        """Add the ``labels`` of referenced objects to the rows, in place.

        Each argument ``field=noun`` sets ``row["field_name"]`` from the ID in ``row["field"]``.
        Rows without such an ID are skipped. The name is None if the object is missing or not
        visible.
        """
        rows = list(rows)
        for field, noun in nouns.items():
            referring = [row for row in rows if row.get(field) not in {None, ""}]
            labels = self.labels(noun, (row[field] for row in referring))
            for row in referring:
                row[f"{field}_name"] = labels.get(row[field])

    async def find(self, noun: str, name: str) -> list[int]:
        """Return the IDs of up to ``NAMESAKES_MAX`` visible objects of this name, newest first.

        The name's case is ignored.
        """
        sql = kinds()[noun].ids_where("name GLOB ?", is_live=False)
        named = self._call.reader.rows(sql, (in_any_case(name),))
        visible = await self.visible(noun, [int(oid or 0) for (oid,) in named])
        return sorted(visible, reverse=True)[:NAMESAKES_MAX]

    async def visible(self, noun: str, ids: list[int]) -> set[int]:
        """Return the IDs in ``ids`` whose objects, of type ``noun``, exist and are visible to
        the user.
        """
        table = kinds()[noun].table
        allowed = self._condition(noun)
        sql = (
            f"SELECT oid FROM {table} INDEXED BY {table}_access"  # noqa: S608 (constants)
            f" WHERE oid IN (SELECT value FROM json_each(?)) AND ({allowed.sql or 1})"
        )
        visible: set[int] = set()
        for start in range(0, len(ids), _STEP):
            parameters = str(ids[start : start + _STEP]), *allowed.parameters
            visible.update(int(oid or 0) for (oid,) in self._call.reader.rows(sql, parameters))
            await pause()
        return visible

    async def summary(self, noun: str, ids: Iterable[int]) -> str:
        """Name the visible objects among ``ids``, as in "a, b and 3 more"; "" if there are none."""
        visible = sorted(await self.visible(noun, list(ids)))
        labels = ", ".join(self.labels(noun, visible[:_SUMMARIZED]).values())
        more = len(visible) - _SUMMARIZED
        return f"{labels} and {more:,} more" if more > 0 else labels

    def _condition(self, noun: str) -> access.Condition:
        """Return the cached SQL condition that selects the user's visible objects of a type."""
        if (condition := self._visible.get(noun)) is None:
            call = self._call
            condition = self._visible[noun] = access.visible(
                call.caller, kinds()[noun], call.rules, call.reader
            )
        return condition

    def _select(self, noun: str, column: str, condition: str, value: str | int | None) -> list[Any]:
        """Return ``column`` of up to ``NAMESAKES_MAX`` visible matching objects, newest first.

        ``condition`` is SQL with one placeholder, for ``value``.
        """
        call = self._call
        kind = kinds()[noun]
        visible = self._condition(noun)
        sql = (
            f"SELECT {column} FROM {kind.table} WHERE {condition}"  # noqa: S608 (constants)
            f" AND ({visible.sql or 1}) ORDER BY oid DESC LIMIT {NAMESAKES_MAX}"
        )
        return [row[0] for row in call.reader.rows(sql, (value, *visible.parameters))]
