"""Compares the servers' wall clocks, and tells the zone's time: see docs/explanation/clocks.md.

``oned.fitness.zone_time`` defines a *base*, and decides which of their movements are believed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from typing import Protocol

from oned.clock_offsets import NO_OFFSETS, ClockOffsets
from oned.fitness.impairments import CLOCK, Finding, Severity
from oned.fitness.problems import CLOCK_HELD
from oned.fitness.reports import FRESH_SECONDS
from oned.fitness.zone_time import (
    JUMP_SECONDS,
    PROVEN_SECONDS,
    SAVE_SECONDS,
    STOP_SECONDS,
    Belief,
    Memory,
)

__all__ = [
    "JUMP_SECONDS",
    "PROVEN_SECONDS",
    "SAVE_SECONDS",
    "STOP_SECONDS",
    "TOLERANCE_SECONDS",
    "Machine",
    "Memory",
    "ZoneClock",
    "is_future",
]

_DAY = 86400

TOLERANCE_SECONDS = 5.0
"""Clocks that are this close agree."""

_NOISE_SECONDS = 1.0
_ROUNDING_SECONDS = 0.05
_AGE_MARGIN_SECONDS = 2.0
_ACCEPT = "Correct this server's clock. If it is right, run 'onezone clock-accept'."
_HELD = "purges and scheduled actions that delete are held"


def is_future(time: float, now: float) -> bool:
    """Whether a recorded time is so far ahead that a clock must have been wrong."""
    return time > now + JUMP_SECONDS


class Machine(Protocol):
    """A server's own clocks: see ``oned.clock_and_rng.Sources``."""

    def now(self) -> float: ...

    def wall(self) -> float: ...

    def asleep(self) -> float: ...


@dataclass(frozen=True, slots=True)
class _Reading:
    base: float
    error: float
    at: float


class ZoneClock:
    """The zone's time, as one server knows it.

    That is the time of the majority's clocks, unless they have leapt. Servers share their time
    source, so their agreement does not prove a leap right: the zone counts on from the former time.

    Args:
        name: this server's.
        machine: its own clocks.
        memory: the last that ``save`` was given, by an earlier process.
        save: keeps a value for the next process.
    """

    def __init__(
        self,
        name: str,
        machine: Machine,
        memory: Memory | None = None,
        save: Callable[[Memory], None] = lambda _memory: None,
    ) -> None:
        self._name = name
        self._save = save
        self._now = machine.now
        self._wall = machine.wall
        self._asleep = machine.asleep
        self._voters: Collection[str] = ()
        self._mute: Collection[str] = ()
        self._readings: dict[str, _Reading] = {}
        now = self._now()
        self._slept = self._asleep()
        self._own = self._wall() - now
        self._belief = Belief.at_start(memory, now + self._own, now)
        self._offsets = NO_OFFSETS
        self._agreed: float | None = None
        self._is_confirmed = False
        """A majority or an administrator has confirmed this process's time."""
        self._save_at = -math.inf
        self._saved = self._own, self._belief.base
        self._judge()

    def wall(self) -> float:
        """Return the zone's time, in seconds since the epoch."""
        wall = self._wall()
        now = self._now()
        if not -_NOISE_SECONDS < wall - now - self._own < _NOISE_SECONDS:
            self._judge()
            return now + self._belief.base
        return wall if self._belief.base == self._own else now + self._belief.base

    def offsets(self) -> ClockOffsets:
        """Return how other times differ from the last result of ``wall``."""
        if self._offsets.expiry:  # It shrinks all the time.
            self._judge()
        return self._offsets

    def is_sure(self) -> bool:
        """Whether ``wall`` may decide what cannot be undone. All that deletes by time asks this."""
        self._judge()
        return not (self._belief.is_held or self._dissenters() or self._awaits_peers())

    def tick(self, voters: Collection[str], mute: Collection[str] = ()) -> None:
        """Called once a second.

        Args:
            voters: their names. A solo server gives its own, and one that has yet to join none.
            mute: those that are connected, but of a release that does not tell its time.
        """
        self._voters = voters
        self._mute = mute
        self._judge()
        has_moved = math.dist(self._saved, (self._own, self._belief.base)) > TOLERANCE_SECONDS
        if has_moved or self._now() >= self._save_at:
            self.save()

    def hear(self, name: str, wall: float, error: float, memory: Memory | None = None) -> None:
        """Record a peer's clock, and adopt its belief if it knows better.

        Args:
            name: the peer's.
            wall: what its clock shows now.
            error: the uncertainty of that, which is the time that its report has travelled.
            memory: its belief, unless it is of release 0.5.
        """
        if not math.isfinite(wall):
            return
        self._judge()
        now = self._now()
        self._readings[name] = _Reading(wall - now, error, now)
        if memory is not None and name in self._voters:
            theirs = Belief(memory, now - error)
            if self._is_better(theirs, error):
                self._belief = self._belief.adopt(theirs)
        self._judge()

    def _is_better(self, theirs: Belief, error: float) -> bool:
        """Whether a voter has seen a later acceptance, or more of the zone's life.

        A server that was away cannot tell a leap from its own absence. Among equals the earlier
        time wins, since it deletes less.
        """
        ours = self._belief
        if not theirs.age:
            return False
        if not ours.age or self._name not in self._voters:
            return True
        if theirs.accepts != ours.accepts:
            return theirs.accepts > ours.accepts
        if abs(theirs.age - ours.age) > _AGE_MARGIN_SECONDS + 2 * error:
            return theirs.age > ours.age
        return theirs.base < ours.base - 2 * (TOLERANCE_SECONDS + error)

    def accept(self) -> bool:
        """Take this server's clock for right; return False if a majority contradicts it."""
        self._judge()
        if self._agreed is not None and self._shown() != self._own:
            return False
        self._belief.accept(self._own, self._now())
        self._is_confirmed = True
        self.save()
        return True

    def memory(self) -> Memory:
        """Return this server's belief, for its peers and its next process."""
        self._judge()
        return self._belief.memory(self._own, self._now())

    def save(self) -> None:
        memory = self.memory()
        self._save_at = self._now() + (SAVE_SECONDS if memory.age else 0)
        self._saved = self._own, self._belief.base
        self._save(replace(memory, leap=None))  # The leader stores that in the tables.

    def offset(self, name: str) -> float | None:
        """Return how far a server's clock is ahead of the majority's, if both are known."""
        self._judge()
        reading = self._current().get(name)
        return None if reading is None or self._agreed is None else reading.base - self._agreed

    def findings(self) -> Iterator[Finding]:
        """Yield this server's impairment, and the zone's problem if what deletes is held."""
        self._judge()
        yield from self._impairments()
        if self._belief.since and self._is_backed():
            distance = _distance(self._followed() - self._belief.base)
            yield CLOCK_HELD.found(f"The clocks have leapt to {distance} the zone's time: {_HELD}")
        elif self._belief.is_held and self._is_backed():
            yield CLOCK_HELD.found(
                f"The clocks have leapt as after a pause: {_HELD} for up to three hours"
            )

    def _impairments(self) -> Iterator[Finding]:
        offset = self._own - self._belief.base
        if self._belief.since:
            if abs(offset) > JUMP_SECONDS:
                yield _uncertain_time(
                    f"has a clock that jumped to {_distance(offset)} its former time"
                )
        elif self._agreed is not None:
            if offset:
                yield CLOCK.found(f"has a clock that is {_distance(offset)} the majority's")
        elif dissenters := self._dissenters():
            name, base = min(dissenters.items())
            detail = f"has a clock that is {_distance(self._own - base)} {name}'s"
            yield _uncertain_time(f"{detail}, and no majority can decide: {_HELD}")
        elif offset:
            detail = f"has a clock that is {_distance(offset)} the zone's time"
            yield _uncertain_time(f"{detail}, and no majority can decide")
        else:
            yield from self._differences()

    def _differences(self) -> Iterator[Finding]:
        """Yield a notice if clocks differ, and no majority can say which one is wrong."""
        for name, it in sorted(self._of_voters().items()):
            if abs(offset := self._own - it.base) > TOLERANCE_SECONDS + it.error:
                found = CLOCK.found(f"has a clock that is {_distance(offset)} {name}'s")
                yield replace(found, severity=int(Severity.NOTICE))
                return

    def _judge(self) -> None:
        self._wake()
        now = self._now()
        belief = self._belief
        self._own = self._wall() - now
        self._agreed = self._majority()
        self._is_confirmed |= self._agreed is not None
        followed = self._followed()
        is_backed = self._is_backed()
        belief.follow(followed, now, is_backed=is_backed)
        shown = round(self._shown() - belief.base)
        self._offsets = ClockOffsets(
            shown=shown,
            ahead=max(shown, 0) if is_backed and followed == self._own else 0,
            former=round(belief.earliest - belief.base) if belief.advance > JUMP_SECONDS else 0,
            expiry=belief.setback if belief.setback > _ROUNDING_SECONDS else 0.0,
            since=belief.since,
            is_held=belief.is_held,
            leap=belief.leap,
        )

    def _shown(self) -> float:
        """Return the base of this server's clock, unless a majority contradicts it."""
        own = self._own
        agreed = self._agreed
        return own if agreed is None or abs(own - agreed) <= TOLERANCE_SECONDS else agreed

    def _followed(self) -> float:
        """Return the base to follow. Without a majority, that of the clock which leapt least."""
        base = self._belief.base
        if self._agreed is not None or abs(self._own - base) <= JUMP_SECONDS:
            return self._shown()
        bases = [self._own, *(reading.base for reading in self._of_voters().values())]
        nearest = min(bases, key=lambda other: abs(other - base))
        return self._own if abs(nearest - self._own) <= JUMP_SECONDS else nearest

    def _wake(self) -> None:
        """The monotonic clock stands still while the machine is suspended, which is no jump."""
        slept = self._asleep() - self._slept
        if abs(slept) > TOLERANCE_SECONDS:
            self._slept += slept
            self._belief.skip(slept)
            self._readings.clear()

    def _current(self) -> dict[str, _Reading]:
        now = self._now()
        fresh = {name: it for name, it in self._readings.items() if now - it.at < FRESH_SECONDS}
        return {self._name: _Reading(self._own, 0.0, now)} | fresh

    def _of_voters(self) -> dict[str, _Reading]:
        return {name: it for name, it in self._current().items() if name in self._voters}

    def _majority(self) -> float | None:
        """Return the base that most voters agree with. One clock alone confirms nothing."""
        readings = self._of_voters().values()
        for one in sorted(readings, key=lambda it: it.error):
            near = sum(
                abs(it.base - one.base) <= TOLERANCE_SECONDS + it.error + one.error
                for it in readings
            )
            if near > max(len(self._voters) / 2, 1):
                return one.base
        return None

    def _dissenters(self) -> dict[str, float]:
        """Return the voters that contradict a time which nobody has confirmed."""
        if self._is_confirmed:
            return {}
        bases = {name: it.base for name, it in self._of_voters().items()}
        return {name: it for name, it in bases.items() if abs(it - self._own) > JUMP_SECONDS}

    def _awaits_peers(self) -> bool:
        """Whether a new process has yet to hear the clocks of those that could elect it."""
        return not self._is_confirmed and bool(self._voters) and not self._hears_majority()

    def _hears_majority(self) -> bool:
        return 2 * len({*self._of_voters(), *self._mute}) > len(self._voters)

    def _is_backed(self) -> bool:
        return self._hears_majority() and not self._dissenters()


def _uncertain_time(detail: str) -> Finding:
    return replace(CLOCK.found(detail), remedy=_ACCEPT)


def _distance(offset: float) -> str:
    units = (("days", _DAY), ("hours", 3600), ("minutes", 60))
    unit, size = next((it for it in units if abs(offset) >= 2 * it[1]), ("s", 1))
    return f"{abs(offset) / size:.0f} {unit} {'ahead of' if offset > 0 else 'behind'}"
