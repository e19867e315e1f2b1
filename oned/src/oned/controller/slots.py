"""Limits the concurrent work on a host, and shares it fairly between users.

Each piece of work holds a *work slot* of a pool. A key, such as the host, selects the pool.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

TOTAL = 16
"""Slots of one pool. A download takes about 20 MB of its host's memory."""
SHARED = 8
"""When this many are taken, the rest are reserved for users who have none."""


@dataclass(slots=True)
class _Pool:
    running: Counter[Hashable] = field(default_factory=Counter)
    waiting: dict[Hashable, list[asyncio.Event]] = field(default_factory=dict)


class Slots:
    """A pool of slots for each key. A free slot goes to the user who has the fewest."""

    def __init__(self, *, per_user: int) -> None:
        self._per_user = per_user
        self._pools: dict[Hashable, _Pool] = {}

    def waiting(self, key: Hashable, user: Hashable) -> int:
        """Return how many of a user's requests wait for a slot in the pool ``key``."""
        return len(self._pools[key].waiting.get(user, ())) if key in self._pools else 0

    @asynccontextmanager
    async def hold(self, key: Hashable, user: Hashable) -> AsyncIterator[None]:
        """Wait for a slot in the pool ``key``, and hold it for ``user`` until the block ends."""
        pool = self._pools.setdefault(key, _Pool())
        granted = asyncio.Event()
        pool.waiting.setdefault(user, []).append(granted)
        self._grant(pool)
        try:
            await granted.wait()
            yield
        finally:
            if granted.is_set():
                pool.running -= Counter([user])
            else:
                pool.waiting[user].remove(granted)
                if not pool.waiting[user]:
                    del pool.waiting[user]
            self._grant(pool)
            if not pool.running:
                del self._pools[key]

    def _grant(self, pool: _Pool) -> None:
        """Give free slots to waiting requests within the limits, first to users who hold the
        fewest.
        """
        while pool.waiting:
            user = min(pool.waiting, key=pool.running.__getitem__)
            own = pool.running[user]
            if own >= self._per_user or pool.running.total() >= (SHARED if own else TOTAL):
                return
            pool.running[user] += 1
            queue = pool.waiting.pop(user)
            queue.pop(0).set()
            if queue:
                pool.waiting[user] = queue  # Now last, so users with equal shares take turns.
