"""An in-memory summary of the stored log, so that a running server never has to scan it.

The log is Raft's. A record is *large* if it has more than ``LARGE_RECORD`` bytes. A purge deletes
the oldest records, and keeps about ``LARGE_RECORDS`` bytes of large ones at most.
"""

from collections import deque

from oned.raft.types import Index

LARGE_RECORD = 4 * 1024
"""Records with more bytes are limited by their total size as well as by their number."""

LARGE_RECORDS = 256 << 20
"""Bytes of large records that a purge keeps, whatever LOG_RETENTION says."""

_RUN_BYTES = 64 * 1024
"""Large records are counted in runs of at least this size, which bounds the outline's memory."""


class LogOutline:
    """Locates the log's large records and membership changes. Sizes may be off by one run.

    Attributes:
        configurations: indexes of the records that hold a configuration.
        size: bytes of all large records.
    """

    def __init__(self) -> None:
        self.configurations: list[Index] = []
        self.size = 0
        self._runs: deque[tuple[Index, int]] = deque()  # last index, bytes

    def append(self, index: Index, size: int, *, has_configuration: bool) -> None:
        """Track a new record's index if it changes the members, and its size if it is large."""
        if has_configuration:
            self.configurations.append(index)
        if size > LARGE_RECORD:
            self.size += size
            if self._runs and self._runs[-1][1] < _RUN_BYTES:
                size += self._runs.pop()[1]
            self._runs.append((index, size))

    def truncate(self, first: Index) -> None:
        """Forget the records from ``first`` on."""
        self.configurations = [index for index in self.configurations if index < first]
        while self._runs and self._runs[-1][0] >= first:
            self.size -= self._runs.pop()[1]

    def compact(self, last: Index) -> int:
        """Forget the records up to ``last``, and return by how many bytes ``size`` has shrunk.

        Large records are counted in groups. A group that ends after ``last`` still counts in full.
        """
        self.configurations = [index for index in self.configurations if index > last]
        before = self.size
        while self._runs and self._runs[0][0] <= last:
            self.size -= self._runs.popleft()[1]
        return before - self.size

    def index_at(self, offset: int) -> Index | None:
        """Return an index up to which the large records add up to at least ``offset`` bytes.

        They are counted in groups, so this is the end of the first group that suffices. Return None
        if all of them together are smaller.
        """
        for index, size in self._runs.copy():  # another thread may be installing a snapshot
            offset -= size
            if offset <= 0:
                return index
        return None

    def last_excess(self) -> Index | None:
        """Return the index up to which the log must be purged for its large records to fit their
        limit.

        Return None if they already fit.
        """
        return self.index_at(self.size - LARGE_RECORDS) if self.size > LARGE_RECORDS else None

    @property
    def is_overfull(self) -> bool:
        """Whether a purge should start ahead of its schedule."""
        return self.size > 2 * LARGE_RECORDS
