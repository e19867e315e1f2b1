"""Compares the servers' wall clocks, and tells the zone's time: see docs/explanation/clocks.md.

A clock is kept as its *base*: its distance from this server's monotonic clock. A base stays the
same while time passes, so a jump shows at once.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from typing import Protocol

from oned.fitness.impairments import CLOCK, Finding, Severity, impairing
from oned.fitness.reports import FRESH_SECONDS

_DAY = 86400

TOLERANCE_SECONDS = 5.0
"""Clocks that are this close agree."""

JUMP_SECONDS = 600
"""Without a majority, a server follows smaller steps of its clock."""

STOP_SECONDS = 14 * _DAY
"""Without a majority, a server believes that it was stopped for this long."""

PROVEN_SECONDS = _DAY
"""For this long after an unconfirmed start or leap, a jump back may be its correction."""

RELEASED = 1_793_491_200
"""1 November 2026. No clock is corrected to a date before the first release."""

SAVE_SECONDS = 60.0
_NOISE_SECONDS = 1.0
_ACCEPT = "Correct this server's clock. If it is right, run 'onezone clock-accept'."


def is_future(time: float, now: float) -> bool:
    """Whether a recorded time is so far ahead that a clock must have been wrong."""
    return time > now + JUMP_SECONDS


class Machine(Protocol):
    """A server's own clocks: see ``oned.clock_and_rng.Sources``."""

    def now(self) -> float: ...

    def wall(self) -> float: ...

    def asleep(self) -> float: ...


@dataclass(frozen=True, slots=True)
class Memory:
    """What a server's next process needs to judge its clock, in seconds since the epoch.

    Attributes:
        own: what its clock showed.
        time: the zone's time.
        earliest: with ``latest``, the range in which it would have followed its clock.
    """

    own: float
    time: float
    earliest: float
    latest: float


@dataclass(frozen=True, slots=True)
class _Reading:
    base: float
    error: float
    at: float


class _Belief:
    """The base of the zone's time, and the range of those that need no confirmation."""

    def __init__(self, own: float, now: float, memory: Memory | None) -> None:
        self._since, self._stop, self.is_proven = now, 0.0, False
        if memory is None:
            self.base, self.earliest, self.latest = own, min(own, RELEASED - now), own
            return
        stopped = own + now - memory.own
        self.base = memory.time + (stopped if 0 <= stopped <= STOP_SECONDS else 0) - now
        self.earliest, self.latest = memory.earliest - now, memory.latest - now
        # A jump that was not believed must not pass for a stop now.
        ahead = memory.own - memory.latest
        self._stop = STOP_SECONDS
        if ahead > JUMP_SECONDS:
            self._stop = min(max(ahead - 2 * JUMP_SECONDS, 0), STOP_SECONDS)
        if not self._is_plausible(own):
            self.latest = max(self.latest, self.base)

    def _is_plausible(self, base: float) -> bool:
        return self.earliest - JUMP_SECONDS <= base <= self.latest + self._stop + JUMP_SECONDS

    def follow(self, base: float, now: float) -> None:
        """Take an unconfirmed clock, if it is plausible."""
        if not self._is_plausible(base):
            return
        if abs(base - self.base) > JUMP_SECONDS:
            self._since, self.is_proven = now, False
        if now - self._since >= PROVEN_SECONDS:
            self.confirm(base, now)
        self.base, self._stop = base, 0.0
        self.earliest, self.latest = min(self.earliest, base), max(self.latest, base)

    def confirm(self, base: float, now: float) -> None:
        self.base = self.earliest = self.latest = base
        self._since, self._stop, self.is_proven = now, 0.0, True

    def accept(self, base: float, now: float) -> None:
        """Like ``confirm``, but a mistake can be corrected by setting the clock back."""
        earliest = min(self.earliest, base)
        self.confirm(base, now)
        self.earliest = earliest

    def advance(self, seconds: float) -> None:
        self.base += seconds
        self.earliest += seconds
        self.latest += seconds


class ZoneClock:
    """The zone's time, as one server knows it.

    That is its own clock, unless a majority has another time. Without a majority, it does not
    follow a large jump, but goes on counting from the former time.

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
        self._name, self._save = name, save
        self._now, self._wall, self._asleep = machine.now, machine.wall, machine.asleep
        self._voters: Collection[str] = ()
        self._mute: Collection[str] = ()
        self._readings: dict[str, _Reading] = {}
        now, self._slept = self._now(), self._asleep()
        self._own = self._wall() - now
        self._belief = _Belief(self._own, now, memory)
        self._agreed: float | None = None
        self._is_confirmed = False
        """A majority or an administrator has confirmed this process's time."""
        self._save_at = -math.inf
        self._judge()

    def wall(self) -> float:
        """Return the zone's time, in seconds since the epoch."""
        wall, now = self._wall(), self._now()
        if not -_NOISE_SECONDS < wall - now - self._own < _NOISE_SECONDS:
            self._judge()
            return now + self._belief.base
        return wall if self._belief.base == self._own else now + self._belief.base

    def is_sure(self) -> bool:
        """Whether ``wall`` is certainly not too late, so that what is due by it may be deleted."""
        self._judge()
        if self._agreed is not None:
            return True
        return self._own >= self._belief.base and not (self._dissenters() or self._awaits_peers())

    def is_proven(self) -> bool:
        """Whether a majority, an administrator or a day without a jump has confirmed ``wall``."""
        self._judge()
        is_undisputed = self._agreed is not None or not impairing(self.findings())
        return self._belief.is_proven and is_undisputed

    def tick(self, voters: Collection[str], mute: Collection[str] = ()) -> None:
        """Called once a second.

        Args:
            voters: their names; a solo server has none.
            mute: those that are connected, but of a release that does not tell its time.
        """
        self._voters, self._mute = voters, mute
        self._judge()
        if self._now() >= self._save_at:
            self.save()

    def hear(self, name: str, wall: float, error: float) -> None:
        """Record that a peer's clock shows ``wall`` now, give or take ``error`` seconds."""
        if math.isfinite(wall):
            self._wake()
            now = self._now()
            self._readings[name] = _Reading(wall - now, error, now)
            self._judge()

    def accept(self) -> bool:
        """Take this server's clock for right; return False if a majority contradicts it."""
        self._judge()
        if self._agreed is None:
            self._belief.accept(self._own, self._now())
            self._is_confirmed = True
            self.save()
        return self._belief.base == self._own

    def save(self) -> None:
        self._judge()
        now, belief = self._now(), self._belief
        self._save_at = now + SAVE_SECONDS
        bases = (self._own, belief.base, belief.earliest, belief.latest)
        self._save(Memory(*(now + base for base in bases)))

    def offset(self, name: str) -> float | None:
        """Return how far a server's clock is ahead of the majority's, if both are known."""
        self._judge()
        reading = self._current().get(name)
        return None if reading is None or self._agreed is None else reading.base - self._agreed

    def findings(self) -> Iterator[Finding]:
        self._judge()
        offset = self._own - self._belief.base
        if self._agreed is not None:
            if offset:
                yield CLOCK.found(f"has a clock that is {_distance(offset)} the majority's")
        elif offset:
            effect = "keep to the former time" if offset > 0 else "are held"
            yield _doubt(f"has a clock that jumped to {_distance(offset)} its former time", effect)
        elif dissenters := self._dissenters():
            name, base = min(dissenters.items())
            yield _doubt(f"has a clock that is {_distance(self._own - base)} {name}'s", "are held")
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
        own, before = self._wall() - now, (self._own, self._belief.base)
        self._own = own
        self._agreed = agreed = self._majority()
        if agreed is None:
            self._belief.follow(own, now)
        else:
            self._belief.confirm(own if abs(own - agreed) <= TOLERANCE_SECONDS else agreed, now)
            self._is_confirmed = True
        if max(abs(own - before[0]), abs(self._belief.base - before[1])) > TOLERANCE_SECONDS:
            self._save_at = now

    def _wake(self) -> None:
        """The monotonic clock stands still while the machine is suspended, which is no jump."""
        slept = self._asleep() - self._slept
        if abs(slept) > TOLERANCE_SECONDS:
            self._slept += slept
            self._belief.advance(slept)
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
        known = {*self._of_voters(), *self._mute}
        return not self._is_confirmed and bool(self._voters) and 2 * len(known) <= len(self._voters)


def _doubt(detail: str, effect: str) -> Finding:
    text = f"{detail}, and no majority can decide: its purges and scheduled actions {effect}"
    return replace(CLOCK.found(text), remedy=_ACCEPT)


def _distance(offset: float) -> str:
    units = (("days", _DAY), ("hours", 3600), ("minutes", 60))
    unit, size = next((it for it in units if abs(offset) >= 2 * it[1]), ("s", 1))
    return f"{abs(offset) / size:.0f} {unit} {'ahead of' if offset > 0 else 'behind'}"
