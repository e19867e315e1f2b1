"""Compares the servers' wall clocks, and computes the zone's time, on which they agree.

A clock is represented by its base: its time minus this server's monotonic clock. After a leap, work
that deletes by date is held (suspended). A server's *belief* is its estimate of the zone's time,
and a ``Memory`` is the belief in a form that can be saved and sent. ``oned.fitness.zone_time``
decides which jumps the belief follows. See docs/explanation/clocks.md.
"""

import math
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from typing import Protocol

from oned.base.clock_offsets import NO_OFFSETS, ClockOffsets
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
    """Return True if ``time`` is so far ahead of ``now`` that a clock must have been wrong."""
    return time > now + JUMP_SECONDS


class Machine(Protocol):
    """A server's own clocks: see ``oned.base.clock_and_rng.Sources``."""

    def now(self) -> float:
        """Return the monotonic time in seconds."""

    def wall(self) -> float:
        """Return the system clock's time, in seconds since the epoch."""

    def asleep(self) -> float:
        """Return the total seconds for which the machine has been suspended."""


@dataclass(frozen=True, slots=True)
class _Reading:
    """A server's clock: its base, the uncertainty in seconds, and when it was read."""

    base: float
    error: float
    at: float


class ZoneClock:
    """One server's estimate of the zone's time.

    That is the time of the majority's clocks, unless they have leapt. Servers share their time
    source, so their agreement does not prove a leap right: the zone counts on from the former time.

    Args:
        name: this server's name.
        machine: this server's clocks.
        memory: the last value that an earlier process passed to ``save``.
        save: stores a value for the next process.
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
        """Return how the system clocks and related times differ from the zone's time.

        Call ``wall`` first: it brings the offsets up to date if the system clock has jumped.
        """
        if self._offsets.expiry:  # This offset shrinks continuously.
            self._judge()
        return self._offsets

    def is_sure(self) -> bool:
        """Return True if the zone's time is reliable enough for irreversible actions.

        It is not during a hold, or while a new process lacks its peers' clocks or disagrees with
        them. All code that deletes by date checks this.
        """
        self._judge()
        return not (self._belief.is_held or self._dissenters() or self._awaits_peers())

    def tick(self, voters: Collection[str]) -> None:
        """Store the current voters, update the belief, and save it if due. Call it once a second.

        Args:
            voters: the voters' names. A solo server passes its own, and one that has yet to join
                passes none.
        """
        self._voters = voters
        self._judge()
        has_moved = math.dist(self._saved, (self._own, self._belief.base)) > TOLERANCE_SECONDS
        if has_moved or self._now() >= self._save_at:
            self.save()

    def hear(self, name: str, wall: float, error: float, memory: Memory | None = None) -> None:
        """Record a peer's clock. If the peer is a voter with a more reliable belief, adopt that.

        Args:
            name: the peer's name.
            wall: the time that the peer's clock shows now.
            error: the uncertainty of ``wall`` in seconds, which is the report's time in transit.
            memory: the peer's belief, if it has sent one.
        """
        if not math.isfinite(wall):
            return
        self._judge()
        now = self._now()
        self._readings[name] = _Reading(wall - now, error, now)
        if memory is not None and name in self._voters:
            theirs = Belief(memory, now - error)
            if self._should_adopt(theirs, error):
                self._belief = self._belief.adopt(theirs)
        self._judge()

    def _should_adopt(self, theirs: Belief, error: float) -> bool:
        """Return True if this server should replace its belief with a voter's, ``theirs``.

        The first of these rules that applies decides:

        1. The belief of a new server is never adopted.
        2. A new or non-voting server adopts the other belief.
        3. The belief that has seen more runs of ``onezone clock-accept`` wins.
        4. The belief that has run clearly longer in contact with a majority wins: a server that was
        away cannot tell a leap from its own absence.
        5. A clearly earlier time wins, since it deletes less.

        ``error``, the uncertainty of ``theirs`` in seconds, widens the margins of rules 4 and 5.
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
        """Set the zone's time to this server's clock, end any hold, save, and return True.

        Return False instead if a majority of the clocks contradicts this one.
        """
        self._judge()
        if self._agreed is not None and self._shown() != self._own:
            return False
        self._belief.accept(self._own, self._now())
        self._is_confirmed = True
        self.save()
        return True

    def memory(self) -> Memory:
        """Update this server's belief, and return it for its peers and its next process."""
        self._judge()
        return self._belief.memory(self._own, self._now())

    def save(self) -> None:
        """Pass the current belief to the ``save`` callback, and set when the next save is due."""
        memory = self.memory()
        self._save_at = self._now() + (SAVE_SECONDS if memory.age else 0)
        self._saved = self._own, self._belief.base
        self._save(replace(memory, leap=None))  # The leader stores the leap in the tables.

    def offset(self, name: str) -> float | None:
        """Return the seconds that a server's clock is ahead of the majority's; None if unknown."""
        self._judge()
        reading = self._current().get(name)
        return None if reading is None or self._agreed is None else reading.base - self._agreed

    def findings(self) -> Iterator[Finding]:
        """Yield this server's ``CLOCK`` impairment, if any, and ``CLOCK_HELD`` during a hold.

        The hold is reported only while this server has contact with a majority.
        """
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
        """Yield one finding if this server's clock differs from the zone's time or its peers'."""
        offset = self._own - self._belief.base
        if self._belief.since:
            # A leap that the zone's clocks have made together is listed once, as the hold.
            is_shared = self._is_backed() and self._followed() == self._own
            if abs(offset) > JUMP_SECONDS and not is_shared:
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
        """Yield a notice about the first voter whose clock differs from this server's, if any.

        This is for when no majority can say which clock is wrong.
        """
        for name, reading in sorted(self._of_voters().items()):
            if abs(offset := self._own - reading.base) > TOLERANCE_SECONDS + reading.error:
                finding = CLOCK.found(f"has a clock that is {_distance(offset)} {name}'s")
                yield replace(finding, severity=int(Severity.NOTICE))
                return

    def _judge(self) -> None:
        """Read this server's clocks, and update the majority's base, the belief and the offsets."""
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
        """Return the base of this server's clock, or the majority's base if the two disagree."""
        own = self._own
        agreed = self._agreed
        return own if agreed is None or abs(own - agreed) <= TOLERANCE_SECONDS else agreed

    def _followed(self) -> float:
        """Return the base of the clock that the zone's time should follow.

        That is this server's clock, or the majority's if the two disagree. If this server's clock
        has leapt and no majority agrees on a time, it is the voter's clock nearest to the belief,
        unless that one has made the same leap.
        """
        base = self._belief.base
        if self._agreed is not None or abs(self._own - base) <= JUMP_SECONDS:
            return self._shown()
        bases = [self._own, *(reading.base for reading in self._of_voters().values())]
        nearest = min(bases, key=lambda other: abs(other - base))
        return self._own if abs(nearest - self._own) <= JUMP_SECONDS else nearest

    def _wake(self) -> None:
        """After the machine was suspended, advance the belief and discard the peers' readings.

        The monotonic clock stands still during a suspension, which must not count as a leap.
        """
        slept = self._asleep() - self._slept
        if abs(slept) > TOLERANCE_SECONDS:
            self._slept += slept
            self._belief.skip(slept)
            self._readings.clear()

    def _current(self) -> dict[str, _Reading]:
        """Return this server's clock reading and its peers' recent ones, by server name."""
        now = self._now()
        fresh = {
            name: reading
            for name, reading in self._readings.items()
            if now - reading.at < FRESH_SECONDS
        }
        return {self._name: _Reading(self._own, 0.0, now)} | fresh

    def _of_voters(self) -> dict[str, _Reading]:
        """Return the recent clock readings of the voters, by server name."""
        return {name: reading for name, reading in self._current().items() if name in self._voters}

    def _majority(self) -> float | None:
        """Return the base on which a majority of the voters, and at least two, agree; else None."""
        readings = self._of_voters().values()
        for candidate in sorted(readings, key=lambda reading: reading.error):
            near = sum(
                abs(other.base - candidate.base)
                <= TOLERANCE_SECONDS + other.error + candidate.error
                for other in readings
            )
            if near > max(len(self._voters) / 2, 1):
                return candidate.base
        return None

    def _dissenters(self) -> dict[str, float]:
        """Return, by name, the bases of voters whose clocks are a leap away from this server's.

        The result is empty once a majority or an administrator has confirmed this process's time.
        """
        if self._is_confirmed:
            return {}
        bases = {name: reading.base for name, reading in self._of_voters().items()}
        return {name: base for name, base in bases.items() if abs(base - self._own) > JUMP_SECONDS}

    def _awaits_peers(self) -> bool:
        """Return True if this process's time is unconfirmed, and it lacks a majority's clocks."""
        return not self._is_confirmed and bool(self._voters) and not self._hears_majority()

    def _hears_majority(self) -> bool:
        """Return True if there are recent clock readings from a majority of the voters."""
        return 2 * len(self._of_voters()) > len(self._voters)

    def _is_backed(self) -> bool:
        """Return True if a majority is in contact, and no voter disputes an unconfirmed time."""
        return self._hears_majority() and not self._dissenters()


def _uncertain_time(detail: str) -> Finding:
    """Return a ``CLOCK`` finding whose remedy suggests ``onezone clock-accept``."""
    return replace(CLOCK.found(detail), remedy=_ACCEPT)


def _distance(offset: float) -> str:
    """Format an offset in seconds as a phrase such as "3 hours ahead of" or "7 s behind"."""
    units = (("days", _DAY), ("hours", 3600), ("minutes", 60))
    unit, size = next((it for it in units if abs(offset) >= 2 * it[1]), ("s", 1))
    return f"{abs(offset) / size:.0f} {unit} {'ahead of' if offset > 0 else 'behind'}"
