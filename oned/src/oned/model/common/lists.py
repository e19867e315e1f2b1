"""Builds the queries for lists of objects: filters, ranges, pages, and what a caller may see.

A ``Chosen`` is a *selection*: the conditions, order and page of one list.
"""

from collections.abc import Callable, Generator, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.calls import access
from oned.model.calls.access import Condition
from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables.entry import Reader, Row, Statement, Value

GROUP, MINE, ALL, MINE_AND_GROUP = -4, -3, -2, -1
"""Values of a pool's filter; a number from 0 is a user's id."""

FROM_START = TO_END = -1

FEW = 1000
"""With this many candidates, collecting them for each query may cost more than it saves."""
SHORT = 64
"""Reading this many IDs costs less than finding out which objects a caller may see."""

_PAGE = " LIMIT ? OFFSET ?"


class Chosen(NamedTuple):
    """The selection of a list: a subquery on the index, with its parameters.

    Attributes:
        source: a table with another form of the bodies, to read instead of the pool.
        is_live: it skips ended objects, such as terminated VMs, through an index.
        is_narrow: an index names its candidates, so that it does not pass over the entire pool.
    """

    kind: Kind
    condition: str
    page: str
    order: str
    parameters: tuple[Value, ...]
    source: str = ""
    is_live: bool = False
    is_narrow: bool = False

    def where(self, further: Condition) -> Chosen:
        """Return the part of the selection that also meets a condition. The page comes after it."""
        if not further.sql:
            return self
        end = len(self.parameters) - self.page.count("?")
        return self._replace(
            condition=f"{self.condition or ' WHERE 1'} AND ({further.sql})",
            parameters=(*self.parameters[:end], *further.parameters, *self.parameters[end:]),
        )

    def among(self, ids: Condition) -> Chosen:
        """Return the part of the selection whose IDs the query ``ids`` finds."""
        return self.where(Condition(f"oid IN ({ids.sql})", ids.parameters))._replace(is_narrow=True)

    @property
    def _rows(self) -> str:
        """The SQL after FROM: the table, its index and the WHERE clause."""
        index = "live" if self.is_live else "access"
        return f"{self.kind.table} INDEXED BY {self.kind.table}_{index}{self.condition}"

    def objects(self) -> Statement:
        """Build the query for ids and bodies. It streams rows without sorting or buffering."""
        table = self.kind.table
        order = "" if self.page else f" ORDER BY id {self.order}"
        return Statement(
            f"SELECT each.oid, each.body FROM (SELECT oid AS id FROM {self._rows} "  # noqa: S608
            f"ORDER BY oid {self.order}{self.page}) "
            f"CROSS JOIN {self.source or table} AS each ON each.oid = id{order}",
            self.parameters,
        )

    def starting_at(self, first: Value) -> Chosen:
        """Return a selection whose page starts at the ID ``first``, instead of at a slow OFFSET.

        A selection without a page is returned unchanged.
        """
        if self.page != _PAGE:
            return self
        bound = "oid >= ?" if self.order == "ASC" else "oid <= ?"
        return self._replace(parameters=(*self.parameters[:-1], 0)).where(
            Condition(bound, (first,))
        )

    def ids(self) -> Statement:
        """Build the query for the ids alone, in ascending order."""
        return Statement(
            f"SELECT oid FROM {self._rows}"  # noqa: S608
            f" ORDER BY oid{self.page}",
            self.parameters,
        )

    def size(self) -> Statement:
        """Build the query for the total size of the bodies, in bytes."""
        return Statement(
            f"SELECT sum(size) FROM (SELECT length(CAST(body AS BLOB)) AS size FROM {self._rows} "  # noqa: S608
            f"ORDER BY oid {self.order}{self.page})",
            self.parameters,
        )


def _as_stored(rows: list[Row]) -> str:
    """Concatenate the XML of (ID, body) rows, unchanged."""
    return "".join([str(row[1]) for row in rows])


@dataclass(frozen=True, slots=True)
class Listing:
    """A list as a method answers it; ``oned.api.listings`` reads it while it is sent.

    Attributes:
        chosen: selects the objects.
        show: renders rows of id and stored body.
        ending: text after the last object.
        has_parts: it is refused if it is too long, since its caller can ask for ranges or pages.
        joined: estimates by id the characters that ``show`` adds from other tables.
    """

    chosen: Chosen
    show: Callable[[list[Row]], str] = _as_stored
    ending: str = ""
    has_parts: bool = False
    joined: Callable[[list[int]], Mapping[int, int]] | None = None

    def runs(self, found: list[Row], characters: int) -> Iterator[list[Row]]:
        """Split the (ID, body) rows in ``found`` into batches that render to about ``characters``
        each.

        This is only needed if rendering adds data from other tables, such as quotas. Otherwise all
        rows are yielded as one batch.
        """
        added = self.joined([int(row[0] or 0) for row in found]) if self.joined and found else {}
        start = size = 0
        for end, row in enumerate(found[:-1] if added else (), 1):
            size += len(str(row[1])) + added.get(int(row[0] or 0), 0)
            if size >= characters:
                yield found[start:end]
                start = end
                size = 0
        yield found[start:]


type Parts = Generator[str]


@dataclass(frozen=True, slots=True)
class Stream:
    """An answer that is computed while it is sent.

    Attributes:
        root: its XML element.
        parts: yields the content after every few milliseconds of work, even if there is none, so
            that other calls get their turn. It may be started more than once.
    """

    root: str
    parts: Callable[[], Parts]


def choose(
    call: Call,
    kind: Kind,
    *,
    filter_flag: int = ALL,
    start: int = FROM_START,
    end: int = TO_END,
    where: Condition = Condition(),  # noqa: B008  # immutable
    is_live: bool = False,
    collects_ended: bool = False,
) -> Chosen:
    """Select the objects that match the filter and that the caller may see.

    Args:
        call: provides the caller and their sort order.
        kind: the type of the objects.
        filter_flag: filters by owner or group.
        start: lowest id, or the offset of a page.
        end: highest id; below -1 it is the length of a page, negated.
        where: a further condition.
        is_live: skip ended objects, such as terminated VMs.
        collects_ended: look for few candidates also if ended objects are wanted.

    Raises:
        Failure: the filter is invalid.
    """
    by_owner = _by_owner(call, filter_flag)
    may_see = access.grounds(
        call.caller, kind, call.rules, call.reader, only_own=filter_flag == MINE
    )
    chosen = Chosen(kind, "", "", _order(call), (), is_live=is_live and bool(kind.live))
    for condition in (
        Condition(kind.live if is_live else ""),
        *map(access.any_of, (by_owner, may_see)),
        where,
    ):
        chosen = chosen.where(condition)
    # Collecting candidates would also visit all of an owner's ended objects.
    is_indexed = kind.is_indexed_by_owner and (is_live or collects_ended or not kind.live)
    # With both values named, an index can use its columns after that one.
    either = f" AND ({kind.live}) IN (0, 1)" if kind.live and not is_live else ""
    for conditions in filter(None, (by_owner, may_see) if is_indexed else ()):
        queries = (kind.ids_where(each.sql + either, is_live=is_live) for each in conditions)
        ids = Condition(" UNION ALL ".join(queries), access.any_of(conditions).parameters)
        if are_few(call.reader, ids):
            chosen = chosen.among(ids)
            break
    if end < TO_END:
        return chosen._replace(page=_PAGE, parameters=(*chosen.parameters, -end, max(start, 0)))
    if start > FROM_START:
        chosen = chosen.where(Condition("oid >= ?", (start,)))
    return chosen.where(Condition("oid <= ?", (end,))) if end > TO_END else chosen


def few_visible(call: Call, of: ObjectType) -> list[int] | None:
    """Return the IDs of the live objects that the caller may see, or None if they may be many."""
    chosen = choose(call, MODELS[of].KIND, is_live=True)
    return (
        [int(oid or 0) for (oid,) in call.reader.rows(*chosen.ids())] if chosen.is_narrow else None
    )


def are_few(reader: Reader, ids: Condition) -> bool:
    """Return True if the query ``ids`` has fewer than ``FEW`` rows. It reads no more than that."""
    return not reader.rows(f"{ids.sql} LIMIT 1 OFFSET {FEW - 1}", ids.parameters)


def _order(call: Call) -> str:
    """Return "ASC" or "DESC": the caller's preferred order of lists, or else the configured one."""
    order = call.caller.list_order or call.config.api_list_order
    return "ASC" if order == "ASC" else "DESC"


def by_filter(call: Call, filter_flag: int) -> Condition:
    """Build the SQL condition on owner and group for a list's filter, or raise ``Failure``."""
    return access.any_of(_by_owner(call, filter_flag))


def _by_owner(call: Call, filter_flag: int) -> list[Condition]:
    """Return the conditions of which a list's filter demands one, or raise ``Failure``."""
    caller = call.caller
    mine = Condition("uid = ?", (caller.uid,))
    if filter_flag == ALL:
        return []
    if filter_flag == MINE:
        return [mine]
    if filter_flag == GROUP:
        return [Condition("gid = ?", (caller.gid,))]
    if filter_flag == MINE_AND_GROUP:
        return [mine, Condition(f"gid IN ({access.numbers(caller.groups)})")]
    if filter_flag >= 0:
        return [Condition("uid = ?", (filter_flag,))]
    raise wrong_parameter("Incorrect filter_flag")
