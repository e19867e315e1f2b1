"""Deletes the oldest applied records of a store's log, in bounded steps."""

from __future__ import annotations

from oned.raft.types import Index
from oned.storage.writing import PAGE, Writing

PURGE_BYTES = 2 << 20
"""Bytes of large records that end one step of a purge.

Deleting costs as much as writing: SQLite follows each record's pages, and may zero them.
"""


class Purging(Writing):
    """The part of a store that keeps its log short."""

    def retained(self, retention: int) -> int:
        """How many applied records to keep: ``retention``, or fewer if they are large."""
        excess = self._outline.last_excess()
        return retention if excess is None else min(retention, max(self.state.applied - excess, 1))

    @property
    def large_record_bytes(self) -> int:
        """The total size of the log records that are larger than ``LARGE_RECORD``."""
        return self._outline.size

    @property
    def wants_purge(self) -> bool:
        """Whether large records fill the log, so that ``purge`` should run ahead of schedule."""
        return self._outline.is_overfull

    def has_records_beyond(self, retention: int) -> bool:
        """Return True if the log has more than ``retention`` applied records."""
        return self.state.applied - retention > self.state.base_index

    def purge_target(self, *, retention: int, limit: int) -> Index | None:
        """Return the index up to which one purge step would delete the log, or None if nothing is
        due.

        A step keeps the newest ``retention`` applied records. It deletes at most ``limit`` records,
        and about ``PURGE_BYTES`` of large ones.
        """
        target = Index(min(self.state.applied - retention, self.state.base_index + limit))
        target = min(target, self._outline.index_at(PURGE_BYTES) or target)
        return target if target > self.state.base_index else None

    def purge(self, *, retention: int, limit: int) -> Index | None:
        """Delete the oldest applied records, keeping the newest ``retention`` of them.

        One call deletes at most ``limit`` records, and about ``PURGE_BYTES`` of large ones.

        Returns:
            The last deleted index, or None when there was nothing to delete.
        """
        target = self.purge_target(retention=retention, limit=limit)
        if target is None:
            return None
        term = self.term_at(target)
        configuration = [members for index, members in self.configurations() if index <= target][-1]
        after = self.state._replace(
            base_index=target, base_term=term, base_configuration=configuration
        )
        with self._transaction(sync=False):
            deleted = self._writer.execute(
                "DELETE FROM logdb WHERE log_index<=?", (target,)
            ).rowcount
            after = self._save(after)
        self.state = after
        self._wal_bytes += self._outline.compact(target) + deleted * PAGE // 4
        return target
