"""Maintains an in-memory index of the objects that have a problem, on every server.

A ``Source`` examines the objects of one pool, and returns facts, from which the problems are
derived. The index reads each pool once, and afterwards only the stale objects, whose rows have
changed. Nothing is stored.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterator, Sequence

import structlog

from oned.base.errors import StorageError
from oned.model.calls.call import Call
from oned.model.tables import rows
from oned.model.tables.row_changes import RowChange
from oned.resources.problems import sources
from oned.resources.problems.affected import Affected
from oned.resources.problems.sources import Fact, Source
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import pause
from oned.transactions.feed import Feed

BATCH = 500
SLICE_SECONDS = 0.002
"""How long it works before it yields to the event loop."""

_RARELY_CHANGED = "db_versioning"
_log = structlog.get_logger()


class ProblemIndex:
    """An in-memory index of all users' objects that have a standing problem.

    Attributes:
        affected: by the problem's name, as of the last ``refresh``.
        version: grows when ``affected`` changes.
    """

    def __init__(self, changes: Changes, feed: Feed) -> None:
        """Create an empty index, and subscribe to the row changes in ``feed``."""
        self.affected: dict[str, list[Affected]] = {}
        self.version = 0
        self._changes = changes
        self._database = changes.services.database
        self._facts: dict[tuple[Source, int], list[Fact]] = {}
        self._stale: dict[Source, set[int]] = {source: set() for source in sources.ALL}
        self._readers: dict[str, list[tuple[Source, str]]] = defaultdict(list)
        for source in sources.ALL:
            for table, column in {source.kind.table: "oid", **source.parts}.items():
                self._readers[table].append((source, column))
        self._content: int | None = None
        self._has_news = False
        self._lock = asyncio.Lock()
        feed.subscribe(self._note, self._readers)

    async def refresh(self) -> None:
        """Bring ``affected``, the objects by problem, up to date.

        Increment ``version`` if it changes.

        The work yields to the event loop regularly. After a cancellation or a failure, the next
        call resumes it.
        """
        now = self._changes.services.sources.now
        async with self._lock:
            pause_at = now() + SLICE_SECONDS
            for _ in self._steps():
                if now() >= pause_at:
                    await pause()
                    pause_at = now() + SLICE_SECONDS

    def _note(self, changes: Sequence[RowChange]) -> None:
        """Mark the objects to which these changed rows belong as stale."""
        for change in changes:
            if row := change.after or change.before:
                for source, column in self._readers[change.table]:
                    self._stale[source].add(int(row[column] or 0))

    def _steps(self) -> Iterator[None]:
        """Update the index, and yield wherever the caller may pause.

        All pools are read at the first run and after a snapshot; otherwise only the stale objects.
        """
        # A snapshot reports no rows, but raises the versions of all tables.
        if (content := self._database.table_version(_RARELY_CHANGED)) != self._content:
            self._facts = {}
            self._has_news = True
            for source in sources.ALL:
                yield from self._list(source)
            self._content = content
        for source, stale in self._stale.items():
            ids = list(stale)
            for start in range(0, len(ids), BATCH):
                yield from self._examine(source, ids[start : start + BATCH])
        if self._has_news:
            affected = sources.conclude([fact for facts in self._facts.values() for fact in facts])
            self.version += affected != self.affected
            self.affected = affected
            self._has_news = False

    def _list(self, source: Source) -> Iterator[None]:
        """Index the facts of all live objects of a pool. Yield wherever the caller may pause."""
        last = -1
        sql = f"SELECT oid FROM {source.kind.live_rows} AND oid > ? ORDER BY oid LIMIT ?"  # noqa: S608
        while ids := [int(oid or 0) for (oid,) in self._database.reader.rows(sql, (last, BATCH))]:
            last = ids[-1]
            yield from self._examine(source, ids)

    def _examine(self, source: Source, ids: list[int]) -> Iterator[None]:
        """Update the indexed facts of these objects. Yield wherever the caller may pause."""
        suspects = self._changes.read(source.narrow, ids)
        for oid in set(ids) - suspects:
            self._keep(source, oid, [])
        yield
        for oid in suspects:
            self._keep(source, oid, self._changes.read(self._read, source, oid))
            yield

    def _read(self, call: Call, source: Source, oid: int) -> list[Fact]:
        """Return the facts of one object; none if it is missing, or damaged, which is logged.

        The read does not evict the objects that calls use from the store's cache.
        """
        table = source.kind.table
        bodies = self._database.reader.rows(*rows.select(table, "body", by="oid")(oid))
        try:
            return [fact for (body,) in bodies for fact in source.read(call, str(body))]
        except StorageError:
            raise
        except Exception as error:  # noqa: BLE001 (a damaged object must not hide the others)
            _log.warning(
                "an object cannot be checked for problems",
                table=table,
                id=oid,
                error=type(error).__name__,
            )
            return []

    def _keep(self, source: Source, oid: int, facts: list[Fact]) -> None:
        """Replace an object's indexed facts, clear its stale mark, and flag any change."""
        self._stale[source].discard(oid)
        self._has_news |= self._facts.pop((source, oid), []) != facts
        if facts:
            self._facts[source, oid] = facts
