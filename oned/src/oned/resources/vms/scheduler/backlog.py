"""The order in which pending VMs are tried: owners get equal shares of the scheduler's time."""

import heapq
from collections import OrderedDict

LEAST_SECONDS = 0.001
"""The minimum time that one attempt is charged."""


class Backlog:
    """Start-time fair queueing among owners; each owner's VMs keep their order.

    It holds one entry for each VM, and one number for each owner that it has seen.
    """

    def __init__(self) -> None:
        self._vms: dict[int, OrderedDict[int, None]] = {}
        self._used: dict[int, float] = {}
        self._owners: list[tuple[float, int]] = []
        self._clock = 0.0

    def __bool__(self) -> bool:
        """Return True if any VM is queued."""
        return bool(self._vms)

    def has(self, uid: int, oid: int) -> bool:
        """Return True if VM ``oid`` of user ``uid`` is queued."""
        return oid in self._vms.get(uid, ())

    def has_owner(self, uid: int) -> bool:
        """Return True if this user has a queued VM."""
        return uid in self._vms

    def add(self, uid: int, oid: int) -> None:
        """Append VM ``oid`` to the queue of user ``uid``, unless it is already there.

        If that queue was empty, the user's used time is raised to that of the owner served last, so
        that being idle earns no credit.
        """
        if uid not in self._vms:
            self._vms[uid] = OrderedDict()
            self._used[uid] = max(self._used.get(uid, 0.0), self._clock)
            heapq.heappush(self._owners, (self._used[uid], uid))
        self._vms[uid][oid] = None

    def peek(self) -> tuple[int, int]:
        """Return the owner who has used the least time, and that owner's next VM."""
        used, uid = self._owners[0]
        while used != self._used[uid]:  # charged since it was ranked
            heapq.heapreplace(self._owners, (self._used[uid], uid))
            used, uid = self._owners[0]
        return uid, next(iter(self._vms[uid]))

    def pop(self) -> tuple[int, int]:
        """Remove the next VM of the owner who has used the least time; return (user ID, VM ID)."""
        uid, oid = self.peek()
        self._clock = self._used[uid]
        del self._vms[uid][oid]
        if not self._vms[uid]:
            del self._vms[uid]
            heapq.heappop(self._owners)
        return uid, oid

    def charge(self, uid: int, seconds: float) -> None:
        """Add the duration of a popped VM's attempt, at least 1 ms, to its owner's used time."""
        self._used[uid] += max(seconds, LEAST_SECONDS)
