"""Caches expensive reads for all console pages of a server, until it has been idle for a while.

The *cache journal* records which objects have changed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Hashable
from contextlib import ExitStack
from typing import Any

from cachetools import FIFOCache, LRUCache

from oned.console.changed_objects import Journal

IDLE_SECONDS = 600
"""The cache is cleared after this long without use."""
RESULTS_MAX = 8
SELECTIONS_MAX = 16

type Column = Callable[[str], Any]
"""Picks a value from an object's stored XML, to search, filter or sort by."""


class Cache:
    """A cache of column values and computed results, shared by all users.

    It checks no permissions: ask only for objects that are in the user's own list.

    Attributes:
        selections: what ``keep_selection`` has stored most recently.
    """

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self._columns: dict[str, dict[Column, dict[int, Any]]] = defaultdict(dict)
        self._seen: dict[str, tuple[Hashable, int]] = {}
        self._results: FIFOCache[Hashable, Any] = FIFOCache(RESULTS_MAX)
        self.selections: LRUCache[Hashable, Any] = LRUCache(SELECTIONS_MAX)
        self._following = ExitStack()
        self._timer: asyncio.TimerHandle | None = None

    def column(self, table: str, column: Column, snapshot: Hashable) -> dict[int, Any]:
        """Return a column's cached values by object ID, after evicting those of changed objects.

        The result is the cache's own dict, to which the caller adds the values that it reads.

        Args:
            table: the objects' table, such as "vm_pool".
            column: the cache key. It is not called here.
            snapshot: a value that changes when the server installs a Raft snapshot. The journal
                misses those, so all of the table's cached values are then dropped.
        """
        self._restart_idle_timer()
        before, number = self._seen.get(table, (None, 0))
        changed = self.journal.since(table, number) if before == snapshot else None
        self._seen[table] = snapshot, self.journal.latest(table)
        if changed is None:
            self._columns.pop(table, None)
        for values in self._columns[table].values():
            for oid in changed or ():
                values.pop(oid, None)
        return self._columns[table].setdefault(column, {})

    def result(self, key: Hashable) -> Any:
        """Return the result that ``remember`` cached under this key, or None."""
        return self._results.get(key)

    def remember(self, key: Hashable, result: object) -> None:
        """Cache a result, evict the oldest beyond ``RESULTS_MAX``, and restart the idle timer."""
        self._restart_idle_timer()
        self._results[key] = result

    def keep_selection(self, key: Hashable, content: object) -> None:
        """Store a selection's content, and restart the idle timer. The journal stays complete."""
        self._restart_idle_timer()
        self.selections[key] = content

    def clear(self) -> None:
        """Drop all entries, cancel the idle timer, and stop following the journal."""
        if self._timer:
            self._timer.cancel()
        self._timer = None
        self._following.close()
        for entries in (self._columns, self._seen, self._results, self.selections):
            entries.clear()

    def _restart_idle_timer(self) -> None:
        """Restart the idle timer that clears the cache.

        On first use, start following the journal.
        """
        if self._timer:
            self._timer.cancel()
        else:
            self._following.enter_context(self.journal.following())
        self._timer = asyncio.get_running_loop().call_later(IDLE_SECONDS, self.clear)
