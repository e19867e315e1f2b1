"""Describes how the servers' system clocks differ from the zone's time.

``oned.fitness.clocks`` computes these values.
"""

from dataclasses import dataclass
from typing import NamedTuple


class Leap(NamedTuple):
    """After ``since`` and up to ``until``, the zone's time was ``seconds`` behind the right one."""

    since: int
    until: int
    seconds: int


@dataclass(frozen=True, slots=True)
class ClockOffsets:
    """How other times differ from the zone's, in seconds. All are 0 unless clocks have moved.

    Attributes:
        shown: what the servers' clocks show.
        ahead: ``shown``, if this server's clock has leapt forward with the majority's.
        former: the time before a leap that was just taken for a pause.
        expiry: the time by which logins expire, which does not follow a small step back.
        since: no offset, but the zone's time when the clocks leapt away from it.
        is_held: deletions by age are suspended, because of a leap.
        leap: how the zone's time last caught up with the clocks.
    """

    shown: int = 0
    ahead: int = 0
    former: int = 0
    expiry: float = 0.0
    since: int = 0
    is_held: bool = False
    leap: Leap | None = None

    def candidates(self, now: int) -> list[int]:
        """Return the Unix times that an outside clock, such as a phone's or an identity provider's,
        may show.

        ``now`` is the zone's time. The result lists, without duplicates, the time on the system
        clocks, ``now`` itself, and what the time would be without a leap that the zone has just
        followed.
        """
        return [now + offset for offset in dict.fromkeys((self.shown, 0, self.former))]


NO_OFFSETS = ClockOffsets()
