"""The objects of a pool that a user may see and that match a search, kept current cheaply.

The API's own list method decides what is visible. After one pass over the list, only objects that
have changed are read again. A selection takes five bytes for each object.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections import Counter
from collections.abc import AsyncIterator, Callable, Hashable, Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import compress, islice
from typing import Any

from lxml import etree

from oned.api import listings
from oned.console.changed_objects import Journal
from oned.console.viewer import Viewer, parse
from oned.model.calls.access import numbers
from oned.model.common.lists import Listing
from oned.model.pools.objects import Kind
from oned.model.tables.entry import Reader, Row
from oned.transactions.fair_scheduling import pause

BATCH = 500
SEARCHED = 2**20
"""Objects, and their characters, that are read in one turn: a few milliseconds."""

Classifier = Callable[[Reader, Listing], list[tuple[int, str | None]]]
"""Returns the ID and group of a listing's first objects; the group is None without a match."""


def first_rows(reader: Reader, listing: Listing, characters: int = SEARCHED) -> list[Row]:
    """Read as many objects of a listing as fit into a turn."""
    with closing(reader.scan(*listing.chosen.objects())) as rows:
        return listings.chunk(rows, characters)[0]


@dataclass(frozen=True, slots=True)
class Pool:
    """How the console lists one kind of objects.

    Attributes:
        method: the API's list method, and its parameters.
        groups: the states or types by which the list can be filtered.
        classifier: builds the ``Classifier`` for search words and a host's ID (or -1).
        row: turns an object's XML into a row.
        joined: other tables whose content a row shows.
    """

    kind: Kind
    method: tuple[Any, ...]
    groups: tuple[str, ...]
    classifier: Callable[[list[str], int], Classifier]
    row: Callable[[etree._Element], dict[str, Any]]
    joined: tuple[str, ...] = ()
    newest_first: bool = False


class Selection:
    """One user's view of a pool. Call ``refresh`` before reading it."""

    def __init__(
        self, viewer: Viewer, journal: Journal, pool: Pool, search: str = "", host: int = -1
    ) -> None:
        self._viewer, self._journal, self._pool = viewer, journal, pool
        self._classify = pool.classifier(search.lower().split(), host)
        self._ids, self._groups = array("i"), bytearray()
        self._counts: Counter[int] = Counter()
        self._rows: dict[int, dict[str, Any]] = {}
        self._seen = 0
        self._basis: Hashable = None
        self._joined: Hashable = None

    def stamp(self) -> Hashable:
        pool = self._pool
        return self._journal.latest(pool.kind.table), self._viewer.versions(*pool.joined)

    async def refresh(self) -> None:
        viewer, table = self._viewer, self._pool.kind.table
        self._listing: Listing = viewer.read(*self._pool.method)
        chosen = self._listing.chosen
        basis = viewer.rights(), chosen.condition, chosen.parameters
        changed = self._journal.since(table, self._seen) if basis == self._basis else None
        self._seen, self._basis = self._journal.latest(table), None  # until the pass is complete
        if changed is None:
            await self._read_all()
        else:
            await self._read_again(sorted(changed))
        self._basis = basis
        if (joined := viewer.versions(*self._pool.joined)) != self._joined:
            self._joined, self._rows = joined, {}

    def counts(self) -> dict[str, int]:
        return {name: self._counts[code] for code, name in enumerate(self._pool.groups)}

    async def page(self, group: str, offset: int, limit: int) -> list[dict[str, Any]]:
        """Return the rows of a page of one group, or of all groups if ``group`` is empty."""
        in_order = reversed if self._pool.newest_first else iter
        ids: Iterator[int] = in_order(self._ids)
        if group:
            is_wanted = bytes(name == group for name in self._pool.groups).ljust(256, b"\0")
            ids = compress(ids, in_order(self._groups.translate(is_wanted)))
        wanted = list(islice(ids, offset, offset + limit))
        rows = {oid: self._rows[oid] for oid in wanted if oid in self._rows}
        while missing := frozenset(wanted).difference(rows):
            listing = self._part(f"oid IN ({numbers(missing)})")
            if not (found := first_rows(self._reader(), listing, listings.CHUNK)):
                break
            for element in parse(f"<POOL>{listing.show(found)}</POOL>"):
                rows[int(element.findtext("ID", ""))] = self._pool.row(element)
            if len(found) < len(missing):
                await pause()
        self._rows = rows
        return [rows[oid] for oid in wanted if oid in rows]

    def _reader(self) -> Reader:
        return self._viewer.services.database.reader

    def _part(self, condition: str) -> Listing:
        chosen = self._listing.chosen
        narrowed = f"{chosen.condition or ' WHERE 1'} AND {condition}"
        chosen = chosen._replace(condition=narrowed, page=f" LIMIT {BATCH}", order="ASC")
        return Listing(chosen, self._listing.show)

    async def _classified(self, condition: str) -> AsyncIterator[list[tuple[int, str | None]]]:
        last = -1
        while found := self._classify(self._reader(), self._part(f"oid > {last} AND {condition}")):
            yield found
            last = found[-1][0]
            await pause()

    async def _read_all(self) -> None:
        self._ids, self._groups, self._rows = array("i"), bytearray(), {}
        codes = {name: code for code, name in enumerate(self._pool.groups)}
        async for found in self._classified("1"):
            self._ids.extend([oid for oid, group in found if group])
            self._groups.extend([codes[group] for _, group in found if group])
        self._counts = Counter({code: self._groups.count(code) for code in codes.values()})

    async def _read_again(self, changed: list[int]) -> None:
        for start in range(0, len(changed), BATCH):
            groups: dict[int, str | None] = dict.fromkeys(changed[start : start + BATCH])
            async for found in self._classified(f"oid IN ({numbers(frozenset(groups))})"):
                groups.update(found)
            for oid, group in groups.items():
                self._put(oid, group)

    def _put(self, oid: int, group: str | None) -> None:
        self._rows.pop(oid, None)
        at = bisect_left(self._ids, oid)
        if at < len(self._ids) and self._ids[at] == oid:
            self._counts[self._groups[at]] -= 1
            del self._ids[at], self._groups[at]
        if group:
            self._ids.insert(at, oid)
            self._groups.insert(at, self._pool.groups.index(group))
            self._counts[self._groups[at]] += 1
