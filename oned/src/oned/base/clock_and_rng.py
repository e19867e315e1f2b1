"""A server's clocks and random numbers, which the simulator replaces.

The zone's time differs from the servers' system clocks after these have jumped: see
``oned.fitness.clocks``.
"""

import os
import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from uuid import UUID

from oned.base.clock_offsets import NO_OFFSETS, ClockOffsets


def _token(size: int) -> str:
    """Return ``size`` cryptographically random bytes, in hex."""
    return os.urandom(size).hex()


def _asleep() -> float:
    """Return the seconds for which the machine has been suspended since it booted."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.clock_gettime(time.CLOCK_MONOTONIC)


@dataclass(frozen=True, slots=True)
class Sources:
    """Clocks and random numbers; by default those of the operating system.

    Attributes:
        now: seconds on a monotonic clock.
        wall: seconds since the epoch. In ``Node.sources``, this is the zone's time.
        random: a number in [0, 1).
        token: the given number of cryptographically random bytes, in hex.
        asleep: the seconds for which the machine was suspended, which ``now`` does not count.
        is_sure: whether ``wall`` is reliable enough for irreversible actions, such as deletions.
        offsets: how other times differ from ``wall``, as of its last call.
    """

    now: Callable[[], float] = time.monotonic
    wall: Callable[[], float] = time.time
    random: Callable[[], float] = random.random
    token: Callable[[int], str] = _token
    asleep: Callable[[], float] = field(default=_asleep, kw_only=True)
    is_sure: Callable[[], bool] = field(default=lambda: True, kw_only=True)
    offsets: Callable[[], ClockOffsets] = field(default=lambda: NO_OFFSETS, kw_only=True)

    def shown_time(self) -> float:
        """Return the Unix time on the servers' system clocks, for comparisons with other
        systems.
        """
        return self.wall() + self.offsets().shown

    def expiry_time(self) -> float:
        """Return the current Unix time to use when checking whether a token or login has
        expired.
        """
        return self.wall() + self.offsets().expiry

    def uuid(self) -> str:
        """Return a random UUID."""
        return str(UUID(int=int.from_bytes(bytes.fromhex(self.token(16)), "little"), version=4))


SYSTEM = Sources()
