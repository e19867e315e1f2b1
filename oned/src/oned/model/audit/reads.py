"""Remembers which reads of credentials were recorded, so that polling does not flood the trail."""

from collections.abc import Hashable

from oned.model.access.callers import Caller

REPEAT_SECONDS = 3600
"""How often all reads are forgotten, and so recorded again."""

READS_MAX = 65_536
"""Remembered reads. Beyond that they are forgotten early, which only causes more records."""


class RecordedReads:
    """The reads that one server has recorded lately. It keeps hashes, not credentials."""

    def __init__(self) -> None:
        self._ends = 0.0
        self._hashes: set[int] = set()

    def add(self, caller: Caller, method: str, credentials: Hashable, now: float) -> bool:
        """Remember a read, and return True if it is new and so needs a record.

        It is new unless the same user has read the same ``credentials`` with the same method,
        service and address.
        """
        if now >= self._ends or len(self._hashes) >= READS_MAX:
            self._ends = now + REPEAT_SECONDS
            self._hashes.clear()
        read = hash((caller.uid, caller.service, caller.address, method, credentials))
        is_new = read not in self._hashes
        self._hashes.add(read)
        return is_new
