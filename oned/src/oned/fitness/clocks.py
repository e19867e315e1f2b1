"""Compares the servers' wall clocks, and tells the time that a majority agrees with."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass

from oned.fitness.impairments import CLOCK, Finding
from oned.fitness.reports import FRESH_SECONDS

TOLERANCE_SECONDS = 5.0
"""Clocks that are this close agree."""


@dataclass(frozen=True, slots=True)
class _Reading:
    """A wall clock, as its distance from this server's monotonic clock."""

    base: float
    error: float
    at: float


class ZoneClock:
    """The zone's time, as one server knows it.

    Peers' clocks are kept relative to the monotonic clock, so a jump of the local wall clock shows
    at once.
    """

    def __init__(self, name: str, now: Callable[[], float], wall: Callable[[], float]) -> None:
        self._name, self._now, self._wall = name, now, wall
        self._members: Collection[str] = ()
        self._readings: dict[str, _Reading] = {}

    def tick(self, voters: Collection[str]) -> None:
        """Called once a second with the names of the voters; a solo server has none."""
        self._members = voters

    def hear(self, name: str, wall: float, error: float) -> None:
        """Record that a peer's clock shows ``wall`` now, give or take ``error`` seconds."""
        now = self._now()
        self._readings[name] = _Reading(wall - now, error, now)

    def offset(self, name: str) -> float | None:
        """Return how far a server's clock is ahead of the majority's, if both are known."""
        reading, agreed = self._current().get(name), self._agreed()
        return None if reading is None or agreed is None else reading.base - agreed

    def findings(self) -> Iterator[Finding]:
        offset = self.offset(self._name)
        if offset is not None and abs(offset) > TOLERANCE_SECONDS:
            side = "ahead of" if offset > 0 else "behind"
            yield CLOCK.found(f"has a clock that is {abs(offset):.0f} s {side} the majority's")

    def _current(self) -> dict[str, _Reading]:
        now = self._now()
        fresh = {name: it for name, it in self._readings.items() if now - it.at < FRESH_SECONDS}
        return fresh | {self._name: _Reading(self._wall() - now, 0.0, now)}

    def _agreed(self) -> float | None:
        readings = [it for name, it in self._current().items() if name in self._members]
        for one in sorted(readings, key=lambda it: it.error):
            near = [
                it
                for it in readings
                if abs(it.base - one.base) <= TOLERANCE_SECONDS + it.error + one.error
            ]
            if 2 * len(near) > len(self._members):
                return one.base
        return None
