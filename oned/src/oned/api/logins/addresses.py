"""Slows down an address that tries passwords of many users, without locking out its neighbours.

An address is *suspect* while ``NAMES_FREE`` different names have failed from it within
``MEMORY_SECONDS``. Its new passwords then wait before they are checked. Right ones wait too, or a
quick answer would give them away, but they are not refused: many people may share the address.

An address is passed as ``network``: an IPv4 address, or the /64 of an IPv6 address.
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
    """The recent failed logins from one address.

    Attributes:
        names: the time of the last failure for each recent name, oldest first.
        count: the failures since the address became suspect.
        until: the time at which the latest delay ends.
    """

    names: dict[bytes, float] = field(default_factory=dict)
    count: int = 0
    until: float = 0.0

    def is_suspect(self, now: float) -> bool:
        if len(self.names) < NAMES_FREE:
            return False
        return abs(now - next(iter(self.names.values()))) < MEMORY_SECONDS


class Suspects:
    """Tracks failed logins for each network (``throttle.network_of``). Names are keyed hashes."""

    def __init__(self) -> None:
        self._addresses: OrderedDict[str, _Address] = OrderedDict()

    def is_suspect(self, network: str, now: float) -> bool:
        failures = self._addresses.get(network)
        return failures is not None and failures.is_suspect(now)

    def wrong(self, network: str, name: bytes, now: float) -> int:
        """Record a failed login from ``network`` for ``name``, a hash of the user name.

        Returns the number of failures since the address became suspect, or 0 if it is not suspect.
        """
        failures = self._addresses.setdefault(network, _Address())
        self._addresses.move_to_end(network)
        if len(self._addresses) > ADDRESSES_MAX:
            self._addresses.popitem(last=False)
        failures.names.pop(name, None)
        failures.names[name] = now
        if len(failures.names) > NAMES_FREE:
            del failures.names[next(iter(failures.names))]
        failures.count = failures.count + 1 if failures.is_suspect(now) else 0
        return failures.count

    def next_wait(self, network: str, now: float) -> float:
        """Reserve and return the delay, in seconds, for a suspect address's next password check.

        It ends ``WAIT_SECONDS`` after the previous delay or after now, whichever is later, and is
        at most ``WAIT_MAX_SECONDS``.
        """
        failures = self._addresses[network]
        seconds = min(max(failures.until - now, 0.0) + WAIT_SECONDS, WAIT_MAX_SECONDS)
        failures.until = now + seconds
        return seconds


class WaitingRoom:
    """Limits the number of delayed logins, since each holds a request and its connection.

    Args:
        seats: how many logins may wait in total. One address gets half of them.
    """

    def __init__(self, seats: int) -> None:
        """Let ``seats`` logins (at least 2) wait at a time, and half as many from one address."""
        self._seats = max(seats, 2)
        self._taken: Counter[str] = Counter()

    def has_seat(self, network: str) -> bool:
        """Return True if another login from this network may wait without exceeding a limit."""
        return self._taken[network] < self._seats // 2 and self._taken.total() < self._seats

    async def wait(self, network: str, seconds: float) -> None:
        """Sleep for ``seconds``, counting as one of the network's delayed logins meanwhile."""
        self._taken[network] += 1
        try:
            await asyncio.sleep(seconds)
        finally:
            self._taken -= Counter([network])
