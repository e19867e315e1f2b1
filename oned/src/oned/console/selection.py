"""Keeps a sorted list of the objects in a pool that a user may see and that match a search.

The API's own list method decides what is visible. After one pass over the list's index, only
objects that have changed are read again, also by the user's next page of that list.
A selection takes 17 bytes for each object.
"""

import functools
import re
from array import array
from bisect import bisect_left
from collections.abc import AsyncIterator, Callable, Hashable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field, replace
from itertools import batched, compress, islice, starmap
from typing import Any, NamedTuple

from lxml import etree

from oned.api import listings
from oned.console.cache import Cache, Column
from oned.console.viewer import Viewer, parse
from oned.model.access import rules
from oned.model.calls.access import Condition, numbers
from oned.model.calls.failures import wrong_parameter
from oned.model.common import filters as list_filters
from oned.model.common.lists import Listing
from oned.model.pools.objects import Kind
from oned.model.tables.entry import Reader, Row
from oned.transactions.fair_scheduling import pause

INDEXED = 4000
"""The most index entries that are read before other calls may run."""
BATCH = 500
"""The most objects that are read before other calls may run."""
SEARCHED = 2**20
"""The characters of XML that are searched before other calls may run: milliseconds of work."""
KEPT_MIN = 100
"""A selection with fewer objects is not worth keeping for the user's next page."""

_DIGITS = re.compile("0*([0-9]+)")
_LAST = "\U0010ffff"

Classifier = Callable[[int, Any], bool]
"""Tells from an object's ID and its value in a column whether the object is wanted."""

type Figure = Callable[[Reader, dict[int, Any]], dict[int, Any]]
"""Takes the sort keys that objects' stored XML gives, by ID, and adds what other tables hold."""


def sort_key(value: str | float | None) -> str | float:
    """Return a natural sort key: without case, web-9 before web-10, and empty text last.

    A number is returned unchanged, and None becomes -1.
    """
    if not isinstance(value, str):
        return -1 if value is None else value
    return _DIGITS.sub(lambda digits: f"{len(digits[1]):03}{digits[1]}", value.casefold()) or _LAST


@dataclass(frozen=True, slots=True)
class Pool:
    """How the console lists one kind of objects.

    Attributes:
        method: the API's list method, and its parameters.
        groups: the states or types by which the list can be filtered.
        group_of: an object's group, or None to leave it out. VMs have a mapping of their state
            codes instead, which are in the index.
        row: turns an object's XML into a row.
        text: what a search looks in.
        sorts: the orders that follow from the stored XML, by name.
        row_sorts: the fields of a row by which the list can be sorted too, at a higher cost.
        figures: those of ``row_sorts`` that depend on joined tables.
        only: the list filters that each listed object passes.
        joined: other tables whose content a row shows.
        is_stored: rows need only the stored XML, and show no attribute that may be a secret.
    """

    kind: Kind
    method: tuple[Any, ...]
    groups: tuple[str, ...]
    group_of: Column | Mapping[Row, str]
    row: Callable[[etree._Element], dict[str, Any]]
    text: Column
    sorts: Mapping[str, Column] = field(default_factory=dict)
    row_sorts: tuple[str, ...] = ()
    figures: Mapping[str, Figure] = field(default_factory=dict)
    only: list_filters.Wanted = field(default_factory=dict)
    joined: tuple[str, ...] = ()
    newest_first: bool = False
    is_stored: bool = False


@functools.cache
def _stored_key(row: Callable[[etree._Element], dict[str, Any]], name: str) -> Column:
    """Return the column for the sort key of a field, in the row of an object's stored XML."""
    return lambda body: sort_key(row(parse(body))[name])


class _Found(NamedTuple):
    """A batch of matching objects, as parallel lists of IDs, groups and sort keys."""

    ids: list[int]
    groups: list[str]
    keys: list[Any]


class _Kept(NamedTuple):
    """An unfiltered selection's content, as of the journal's change number ``seen``."""

    pool: Pool
    seen: int
    arrays: tuple[Any, ...]


class Selection:
    """One user's view of a pool. Call ``refresh`` before reading it.

    Args:
        viewer: the user.
        cache: of this server.
        pool: the objects.
        filters: what each object must fulfil.
        sort: the name of an order, with a minus to reverse it; empty for the pool's default.
    """

    def __init__(
        self,
        viewer: Viewer,
        cache: Cache,
        pool: Pool,
        filters: Sequence[tuple[Column, Classifier]] = (),
        sort: str = "",
    ) -> None:
        """Create an empty selection of the objects that ``viewer`` may see. ``refresh`` fills it.

        Each filter is a column, and a predicate on an object's ID and its value in that column.
        ``sort`` names the order, with a leading "-" to reverse it. "" is the pool's default.
        """
        self._viewer = viewer
        self._cache = cache
        self._pool = pool
        self._filters = filters
        self._sort = sort.removeprefix("-") or "id"
        self._is_reversed = sort.startswith("-") if sort else pool.newest_first
        self._ids, self._keys = array("i"), list[Any]()  # by ID
        self._order, self._groups = array("i"), bytearray()  # by key, and then by ID
        self._rows: dict[int, dict[str, Any]] = {}
        self._seen = 0
        self._is_refreshed = False
        self._basis: Hashable = None
        self._joined: Hashable = None

    def stamp(self) -> Hashable:
        """Return a value that changes whenever the pool's objects or its joined tables do."""
        pool = self._pool
        return self._cache.journal.latest(pool.kind.table), self._viewer.versions(*pool.joined)

    async def refresh(self) -> None:
        """Bring the selection up to date, rereading only the changed objects if possible.

        Raises:
            Failure: the API refuses the list, or the sort order is unknown.
        """
        viewer = self._viewer
        pool = self._pool
        journal = self._cache.journal
        if self._sort not in {"id", *pool.sorts, *pool.row_sorts}:
            raise wrong_parameter(f'This list cannot be sorted by "{self._sort}"')
        listing: Listing = viewer.read(*pool.method)
        chosen = list_filters.only(self._reader(), listing.chosen, pool.only)
        self._listing = replace(listing, chosen=chosen)
        joined = viewer.versions(*pool.joined)
        table = pool.kind.table
        keys = self._sort in pool.row_sorts and joined
        basis = viewer.rights(), chosen.condition, chosen.parameters, keys
        key = None if self._filters or self._is_refreshed else (pool.method, self._sort, basis)
        if key and (kept := self._cache.selections.get(key)) and kept.pool == pool:
            self._resume(kept, basis)
        changed = journal.since(table, self._seen) if basis == self._basis else None
        self._seen, self._basis = journal.latest(table), None  # until the pass is complete
        if changed is None:
            await self._read_all()
        else:
            await self._read_again(sorted(changed))
        self._basis = basis
        self._is_refreshed = True
        if key and len(self._ids) >= KEPT_MIN:
            self._cache.keep_selection(key, _Kept(pool, self._seen, tuple(map(copy, self._arrays))))
        if joined != self._joined:
            self._joined = joined
            self._rows = {}

    @property
    def _arrays(self) -> tuple[array[int], list[Any], array[int], bytearray]:
        return self._ids, self._keys, self._order, self._groups

    def _resume(self, kept: _Kept, basis: Hashable) -> None:
        """Continue with a copy of what an earlier page has selected."""
        self._ids, self._keys, self._order, self._groups = map(copy, kept.arrays)
        self._seen, self._basis = kept.seen, basis

    def counts(self) -> dict[str, int]:
        """Return the number of selected objects in each group."""
        return {name: self._groups.count(code) for code, name in enumerate(self._pool.groups)}

    async def values(self, column: Column) -> dict[int, Any]:
        """Return a column's value of each object, by ID."""
        return await self._values(column, list(self._ids))

    def ids(self, group: str, offset: int, limit: int) -> list[int]:
        """Return up to ``limit`` IDs in sort order, after skipping ``offset``.

        Only objects in ``group`` count, unless ``group`` is "".
        """
        return list(islice(self.ordered(group), offset, offset + limit))

    def ordered(self, *groups: str) -> Iterator[int]:
        """Iterate in sort order over the IDs in these groups; "" stands for all groups."""
        in_order = reversed if self._is_reversed else iter
        ids: Iterator[int] = in_order(self._order)
        if "" not in groups:
            is_wanted = bytes(name in groups for name in self._pool.groups).ljust(256, b"\0")
            ids = compress(ids, in_order(self._groups.translate(is_wanted)))
        return ids

    async def page(self, group: str, offset: int, limit: int) -> list[dict[str, Any]]:
        """Return and cache the rows for one page of ``group``, or of all groups if it is ""."""
        return await self.rows(self.ids(group, offset, limit))

    async def rows(self, wanted: list[int]) -> list[dict[str, Any]]:
        """Return the rows of the visible objects with these IDs, and cache only those rows."""
        rows = {oid: self._rows[oid] for oid in wanted if oid in self._rows}
        self._rows = rows = rows | await self._read_rows([oid for oid in wanted if oid not in rows])
        return [rows[oid] for oid in wanted if oid in rows]

    def _reader(self) -> Reader:
        return self._viewer.services.database.reader

    def _part(self, condition: str, most: int) -> Listing:
        """Return the user's listing narrowed by an SQL condition, to its ``most`` lowest IDs."""
        chosen = self._listing.chosen.where(Condition(condition))
        return replace(self._listing, chosen=chosen._replace(page=f" LIMIT {most}", order="ASC"))

    async def _bodies(self, ids: list[int], characters: int) -> AsyncIterator[list[Row]]:
        """Yield the ID and stored XML of these objects, in chunks of about ``characters``.

        Deleted and invisible objects are skipped. Other calls run between the chunks.
        """
        ids = sorted(ids)
        position = 0
        while batch := ids[position : position + BATCH]:
            listing = self._part(f"oid IN ({numbers(frozenset(batch))})", BATCH)
            rows, _ = listings.first_rows(self._reader(), listing, characters)
            if rows:
                yield rows
            position = bisect_left(ids, int(rows[-1][0] or 0) if rows else batch[-1]) + 1
            await pause()

    async def _read_rows(self, ids: list[int]) -> dict[int, dict[str, Any]]:
        """Read these objects, and return their rows by ID, without deleted or invisible ones."""
        pool = self._pool
        rows = {}
        show = Listing(self._listing.chosen).show if pool.is_stored else self._listing.show
        async for bodies in self._bodies(ids, listings.CHUNK):
            for element in parse(f"<POOL>{show(bodies)}</POOL>").iterfind(pool.kind.root):
                rows[int(element.findtext("ID", ""))] = pool.row(element)
        return rows

    async def _values(self, column: Column, ids: list[int]) -> dict[int, Any]:
        """Return a column's value by ID for those of the objects that still exist.

        Values that are the same for all users come from the shared cache, or are added to it. Pass
        only IDs that the user may see: a cached value is returned without a check.
        """
        listing = self._listing
        cached = dict[int, Any]()
        # Without stored short forms, a VM is rendered for this user alone.
        is_shared = listing.chosen.source or callable(self._pool.group_of)
        if is_shared:
            snapshot = self._viewer.versions(rules.TABLE)
            cached = self._cache.column(self._pool.kind.table, column, snapshot)
        values = {oid: cached[oid] for oid in ids if oid in cached}
        async for bodies in self._bodies([oid for oid in ids if oid not in values], SEARCHED):
            for row in bodies:
                oid = int(row[0] or 0)
                text = str(row[1]) if is_shared else listing.show([row])
                values[oid] = cached[oid] = column(text)
        return values

    async def _matching(self, condition: str) -> AsyncIterator[_Found]:
        """Yield the IDs, groups and sort keys of objects that pass ``condition`` and the filters.

        ``condition`` is SQL. The objects come in batches, by ascending ID.
        """
        pool = self._pool
        last = -1
        while groups := await self._next_groups(f"oid > {last} AND {condition}"):
            last = next(reversed(groups))
            ids = [oid for oid, group in groups.items() if group]
            for column, is_wanted in self._filters:
                values = await self._values(column, ids)
                ids = [oid for oid in ids if oid in values and is_wanted(oid, values[oid])]
            if self._sort in pool.sorts:
                keys = await self._values(pool.sorts[self._sort], ids)
            elif self._sort in pool.row_sorts and self._viewer.caller.is_admin:
                keys = await self._values(_stored_key(pool.row, self._sort), ids)
                if figure := pool.figures.get(self._sort):
                    keys = await self._with_figure(figure, keys)
            elif self._sort in pool.row_sorts:  # The API may conceal parts of objects from others.
                rows = await self._read_rows(ids)
                keys = {oid: sort_key(row[self._sort]) for oid, row in rows.items()}
            else:
                keys = dict.fromkeys(ids, 0)
            ids = [oid for oid in ids if oid in keys]
            yield _Found(ids, [groups[oid] for oid in ids], [keys[oid] for oid in ids])
            await pause()

    async def _with_figure(self, figure: Figure, keys: dict[int, Any]) -> dict[int, Any]:
        """Return the sort keys with a figure applied. Other calls run between its batches."""
        for batch in batched([*keys.items()], BATCH):
            keys |= figure(self._reader(), dict(batch))
            await pause()
        return keys

    async def _next_groups(self, condition: str) -> dict[int, Any]:
        """Map ID to group for the first ``INDEXED`` visible objects that match the SQL
        ``condition``.

        The group is None for an object that the list leaves out.
        """
        sql, parameters = self._part(condition, INDEXED).chosen.ids()
        group_of = self._pool.group_of
        if callable(group_of):
            ids = [int(oid or 0) for (oid,) in self._reader().rows(sql, parameters)]
            return dict.fromkeys(ids) | await self._values(group_of, ids)
        sql = sql.replace("SELECT oid", "SELECT oid, state, lcm_state", 1)
        rows: Any = self._reader().rows(sql, parameters)
        return {row[0]: group_of.get(row[1:], "busy") for row in rows}

    async def _candidates(self) -> AsyncIterator[str]:
        """Yield SQL conditions for the objects that may pass the filters, by ascending ID.

        The first filter is tried on cached values, which is cheaper than a pass over the index.
        """
        if not self._filters:
            yield "1"
            return
        everything = Selection(self._viewer, self._cache, self._pool)
        await everything.refresh()
        column, is_wanted = self._filters[0]
        for batch in batched(everything._ids, INDEXED):
            values = await self._values(column, [*batch])
            if passing := frozenset(compress(values, starmap(is_wanted, values.items()))):
                yield f"oid IN ({numbers(passing)})"
            await pause()

    async def _read_all(self) -> None:
        """Rebuild the selection and its sort order from scratch, and drop the cached rows."""
        ids = array("i")
        keys = list[Any]()
        groups = bytearray()
        codes = {name: code for code, name in enumerate(self._pool.groups)}
        async for condition in self._candidates():
            async for matches in self._matching(condition):
                ids.extend(matches.ids)
                keys += matches.keys
                groups.extend(map(codes.__getitem__, matches.groups))
        ranks = sorted(range(len(ids)), key=keys.__getitem__)
        self._ids = ids
        self._keys = keys
        self._rows = {}
        self._order = array("i", map(ids.__getitem__, ranks))
        self._groups = bytearray(map(groups.__getitem__, ranks))

    async def _read_again(self, changed: list[int]) -> None:
        """Remove the changed objects from the selection, and insert those that match now."""
        for batch in batched(changed, BATCH):
            for oid in batch:
                self._remove(oid)
            async for matches in self._matching(f"oid IN ({numbers(frozenset(batch))})"):
                for oid, group, key in zip(*matches, strict=True):
                    self._insert(oid, group, key)

    def _rank(self, oid: int) -> tuple[Any, int]:
        """Return the pair by which a selected object is ordered: its sort key and its ID."""
        return self._keys[bisect_left(self._ids, oid)], oid

    def _remove(self, oid: int) -> None:
        """Remove an object and its cached row from the selection, if it is there."""
        self._rows.pop(oid, None)
        at = bisect_left(self._ids, oid)
        if at < len(self._ids) and self._ids[at] == oid:
            rank = bisect_left(self._order, self._rank(oid), key=self._rank)
            del self._order[rank], self._groups[rank], self._ids[at], self._keys[at]

    def _insert(self, oid: int, group: str, key: Any) -> None:
        """Insert an object into the selection, at the position that its sort ``key`` gives."""
        rank = bisect_left(self._order, (key, oid), key=self._rank)
        at = bisect_left(self._ids, oid)
        self._order.insert(rank, oid)
        self._groups.insert(rank, self._pool.groups.index(group))
        self._ids.insert(at, oid)
        self._keys.insert(at, key)
