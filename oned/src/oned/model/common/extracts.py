"""Keeps in memory what questions about a whole pool need, so that they read no rows.

An *extract* is derived from all objects of some kinds. It is built when it is first needed. After
a pool has changed, the next use reads that pool's bodies, and examines only those that differ.
"""

from collections.abc import Callable, Hashable
from typing import Any, NamedTuple, Protocol, Self, cast

from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools.objects import Kind
from oned.model.tables import rows
from oned.model.tables.entry import Reader

_WINDOW = 32
"""The objects that one query reads."""
_NEXT = "SELECT oid, body FROM {} WHERE oid > ? ORDER BY oid LIMIT ?"


class Extract(Protocol):
    """Only ``Extracts`` changes one, and only a new copy, so that its users can pause."""

    def copy(self) -> Self:
        """Return an equal extract, whose changes leave this one as it is."""

    def put(self, reader: Reader, kind: Kind, oid: int, body: str | None) -> Steps[None]:
        """Take in a new or changed object, or drop a deleted one, whose ``body`` is None."""


class _Pool(NamedTuple):
    """A table's version when it was read, and the hash of each body by ID."""

    version: Hashable
    hashes: dict[int, int]


class Extracts:
    """The extracts of one server.

    Args:
        table_version: returns a value that changes whenever the given table does.
        reader: returns the current tables.
    """

    def __init__(
        self, table_version: Callable[[str], Hashable], reader: Callable[[], Reader]
    ) -> None:
        self._table_version = table_version
        self._reader = reader
        self._kept: dict[Hashable, tuple[Any, dict[str, _Pool]]] = {}

    def current[T: Extract](self, empty: Callable[[], T], *kinds: Kind) -> Steps[T]:
        """Return the extract of these kinds that starts as ``empty()``. Do not change it.

        It may lack the changes that are made during its pauses. It waits for no change.
        """
        versions = {kind.table: self._table_version(kind.table) for kind in kinds}
        key = empty, *versions
        extract, pools = self._kept.get(key) or (empty(), {})
        for kind in kinds:
            former = pools.get(kind.table, _Pool(None, {}))
            if former.version != versions[kind.table]:
                extract = extract.copy()
                hashes = yield from self._update(extract, kind, former.hashes)
                pools = pools | {kind.table: _Pool(versions[kind.table], hashes)}
                self._kept[key] = extract, pools
        return extract

    def _update(
        self, extract: Extract, kind: Kind, former: dict[int, int]
    ) -> Steps[dict[int, int]]:
        """Put what differs from the ``former`` hashes into ``extract``, and return the new ones."""
        following = rows.loose(kind.table, _NEXT.format(kind.table))
        hashes: dict[int, int] = {}
        oid = -1
        while window := cast(
            "list[tuple[int, str]]", self._reader().rows(*following(oid, _WINDOW))
        ):
            for oid, body in window:
                hashes[oid] = hash(body)
                yield len(body) // UNPARSED
                if hashes[oid] != former.get(oid):
                    yield from extract.put(self._reader(), kind, oid, body)
            yield QUERY
        for oid in former.keys() - hashes.keys():
            yield from extract.put(self._reader(), kind, oid, None)
        return hashes


def of(call: Call) -> Extracts:
    """Return the extracts that this server keeps, or new ones outside a server."""
    kept = cast("Extracts | None", call.reader.observed.extracts)
    return kept or Extracts(lambda _table: 0, lambda: call.reader)
