"""Slows down an address that tries passwords of many users, without locking out its neighbours.

An address is *suspect* while ``NAMES_FREE`` different names have failed from it within
``MEMORY_SECONDS``. Its new passwords then wait before they are checked. Right ones wait too, or a
quick answer would give them away, but they are not refused: many people may share the address.
"""

from __future__ import annotations

import asyncio
from collections import Counter, OrderedDict
from dataclasses import dataclass, field

from oned.api.logins.throttle import MEMORY_SECONDS

NAMES_FREE = 20
WAIT_SECONDS = 1.0
"""Each password waits this much longer than the one before it."""

WAIT_MAX_SECONDS = 5.0
"""Shorter than the timeouts of clients, and of a follower that forwards a call."""

ADDRESSES_MAX = 2048
"""Addresses that are tracked. The one whose last failure is oldest is evicted."""


@dataclass(slots=True)
class _Address:
    """When the latest names failed, oldest first; failures as a suspect; the last wait's end."""

    names: dict[bytes, float] = field(default_factory=dict)
    count: int = 0
    until: float = 0.0

    def is_suspect(self, now: float) -> bool:
        if len(self.names) < NAMES_FREE:
            return False
        return abs(now - next(iter(self.names.values()))) < MEMORY_SECONDS


class Suspects:
    """Counts failures by ``throttle.network_of`` an address. Names are keyed hashes."""

    def __init__(self) -> None:
        self._addresses: OrderedDict[str, _Address] = OrderedDict()

    def is_suspect(self, network: str, now: float) -> bool:
        found = self._addresses.get(network)
        return found is not None and found.is_suspect(now)

    def wrong(self, network: str, name: bytes, now: float) -> int:
        """Record a failure. Return how many there were since the address became suspect."""
        found = self._addresses.setdefault(network, _Address())
        self._addresses.move_to_end(network)
        if len(self._addresses) > ADDRESSES_MAX:
            self._addresses.popitem(last=False)
        found.names.pop(name, None)
        found.names[name] = now
        if len(found.names) > NAMES_FREE:
            del found.names[next(iter(found.names))]
        found.count = found.count + 1 if found.is_suspect(now) else 0
        return found.count

    def next_wait(self, network: str, now: float) -> float:
        """Return the seconds that a suspect's next password waits."""
        found = self._addresses[network]
        seconds = min(max(found.until - now, 0.0) + WAIT_SECONDS, WAIT_MAX_SECONDS)
        found.until = now + seconds
        return seconds


class WaitingRoom:
    """Limits the passwords that wait, since each holds a request and its connection.

    Args:
        seats: in total. One address gets half of them.
    """

    def __init__(self, seats: int) -> None:
        self._seats = max(seats, 2)
        self._taken: Counter[str] = Counter()

    def has_seat(self, network: str) -> bool:
        return self._taken[network] < self._seats // 2 and self._taken.total() < self._seats

    async def wait(self, network: str, seconds: float) -> None:
        self._taken[network] += 1
        try:
            await asyncio.sleep(seconds)
        finally:
            self._taken -= Counter([network])
