"""Decides which movements of the clocks the zone's time follows: see docs/explanation/clocks.md.

A ``Belief`` is one server's estimate of the zone's time. A time is kept as its base: that time
minus this server's monotonic clock, ``now``. A base stays the same while time passes, so a step of
the clocks shows immediately. A step of more than ``JUMP_SECONDS`` is a leap. A step forward is
plausible after a *stop*, during which the zone did not run, or as a short *pause* of the machines.
"""

from dataclasses import dataclass

from oned.base.clock_offsets import Leap

_DAY = 86400

JUMP_SECONDS = 600
"""Smaller steps are ordinary adjustments."""

PAUSE_SECONDS = 5400
"""A leap forward of up to this length counts as a pause of the machines."""

STOP_SECONDS = 14 * _DAY
"""The longest downtime that a starting zone accepts as real, and not as a wrong clock."""

PROVEN_SECONDS = _DAY
"""For this long after a stop, a pause or an accepted leap, a leap back may be its correction."""

SAVE_SECONDS = 10.0
"""How often a server saves its ``Memory``."""

_SPREAD_SECONDS = 10
"""Other servers may go by the former time for so much longer."""

_SETTLING_RATE = 0.5
"""The seconds of a step that are forgotten each second. Until then, steps add up to a leap."""

_STOP_HALF_LIFE_SECONDS = 300
"""Stops add up too, and are forgotten after an hour or two of running."""


@dataclass(frozen=True, slots=True)
class Memory:
    """A ``Belief`` in seconds since the epoch, for peers and for the server's next process.

    A saved one may have only the first four fields. ``Belief`` describes the others.

    Attributes:
        own: what the server's clock showed.
        time: the zone's time.
        earliest: the time to which a correction may lead back.
        latest: the zone's time without its recent steps forward.
    """

    own: float
    time: float
    earliest: float
    latest: float
    accepts: int = 0
    age: float | None = None
    since: int = 0
    stop: int = 0
    stopped: int = 0
    setback: float = 0.0
    leap: Leap | None = None


class Belief:
    """One server's estimate of the zone's time.

    Attributes:
        base: that of the zone's time.
        earliest: the base to which a correction may lead back.
        accepts: how often an administrator has accepted the clocks.
        age: grows while a majority runs, so a server that was away has a lower one. It is 0 on a
            new server, which believes any clock.
        since: the zone's time when the clocks leapt away from it; 0 while it follows them.
        stop: the seconds that may have passed uncounted, while the server was stopped.
        stopped: the sum of the recent stops.
        advance: the sum of the recent steps forward.
        setback: the sum of the recent small steps back.
        leap: how it last caught up with the clocks, unless they have taken that back.
    """

    def __init__(self, memory: Memory, now: float) -> None:
        self.base = memory.time - now
        self.earliest = memory.earliest - now
        self.accepts = memory.accepts
        self.age = memory.time if memory.age is None else memory.age
        self.since = memory.since
        self.stop = float(memory.stop)
        self.stopped = float(memory.stopped)
        self.advance = max(memory.time - memory.latest, 0.0)
        self.setback = memory.setback
        self.leap = memory.leap
        self._counted_at = now
        self._unproven_seconds = 0.0

    @classmethod
    def at_start(cls, memory: Memory | None, wall: float, now: float) -> Belief:
        """Return the belief of a new process, whose machine's clock shows ``wall``.

        It continues from the previous process's ``memory``, allowing for a stop. Without a memory,
        it trusts ``wall``.
        """
        if memory is None:
            return cls(Memory(wall, wall, wall, wall, age=0.0), now)
        belief = cls(memory, now)
        elapsed = wall - memory.own
        if 0 <= elapsed <= JUMP_SECONDS:
            belief.skip(elapsed)
        else:  # The last process may have recorded times after it saved its memory.
            belief.skip(SAVE_SECONDS + 2)
        longest = max(STOP_SECONDS - belief.stopped, 0.0)
        was_wrong = memory.since or abs(memory.own - memory.time) > JUMP_SECONDS
        if was_wrong and -JUMP_SECONDS <= elapsed <= STOP_SECONDS:
            # A leap that was not believed must not pass for a stop now.
            belief.stop = min(belief.stop + max(elapsed, 0.0), longest)
        else:
            belief.stop = longest
        return belief

    def memory(self, own: float, now: float) -> Memory:
        """Return this belief as a ``Memory``, to save or send.

        ``own`` is the system clock's base.
        """
        return Memory(
            own=round(now + own, 2),
            time=round(now + self.base, 2),
            earliest=round(now + self.earliest, 2),
            latest=round(now + self.base - self.advance, 2),
            accepts=self.accepts,
            age=round(self.age, 2),
            since=self.since,
            stop=int(self.stop),
            stopped=int(self.stopped),
            setback=round(self.setback, 2),
            leap=self.leap,
        )

    @property
    def is_held(self) -> bool:
        """Whether the clocks have leapt, so that nothing may be deleted by time."""
        return bool(self.since) or self.advance > JUMP_SECONDS

    def follow(self, base: float, now: float, *, is_backed: bool) -> None:
        """Move the zone's time to the clocks' base, if the step is plausible or the belief is new.

        Otherwise keep the present base, and record in ``since`` when the clocks leapt away.

        Args:
            base: that of the clocks.
            now: the monotonic time.
            is_backed: a majority of the servers runs, and none disputes the clocks.
        """
        if not self.age:
            self.base = self.earliest = base
            self._counted_at = now
            self.age = float(is_backed)
            return
        self._count(now, is_backed=is_backed)
        latest = self.base + self.stop + PAUSE_SECONDS - self.advance
        if not self.earliest - JUMP_SECONDS <= base <= latest:
            self.since = self.since or int(now + self.base) - 1
            return
        self._add_step(base - self.base)
        self._arrive(base, now)
        if is_backed:
            self.stop = 0.0
        if self._unproven_seconds >= PROVEN_SECONDS:
            self.earliest = base
            self._unproven_seconds = 0.0

    def accept(self, base: float, now: float) -> None:
        """Move the zone's time to ``base``, plausible or not, because an administrator says so.

        Deleting by date is then allowed again, and the counter ``accepts`` is incremented. If an
        accepted leap forward was a mistake, the zone's time still follows the clocks when they are
        set back.
        """
        is_leap = abs(base - self.base) > JUMP_SECONDS  # Otherwise, the command may be a repeat.
        self.earliest = min(self.base if is_leap else self.earliest, base)
        self._arrive(base, now)
        self.stop = self.stopped = self.advance = self._unproven_seconds = 0.0
        self.accepts += 1
        self.age = self.age or 1.0

    def skip(self, seconds: float) -> None:
        """Advance the zone's time by ``seconds`` that the monotonic clock has not counted."""
        self.base += seconds
        self.earliest += seconds

    def adopt(self, other: Belief) -> Belief:
        """Return a peer's belief ``other``, for the caller to use in place of this one.

        If the two times agree, this belief's probation timer is first copied into ``other``. Until
        that timer reaches ``PROVEN_SECONDS``, a leap back is followed as the correction of an
        earlier leap.
        """
        if abs(other.base - self.base) <= JUMP_SECONDS:
            other._unproven_seconds = self._unproven_seconds
        return other

    def _arrive(self, base: float, now: float) -> None:
        """Set the zone's time to ``base``, and mark it as following the clocks again.

        If it catches up with clocks that had leapt ahead, record that in ``leap``. A leap back
        clears ``leap``.
        """
        step = round(base - self.base)
        if step < -JUMP_SECONDS:
            self.leap = None
        elif self.since and step > JUMP_SECONDS:
            self.leap = Leap(self.since, int(now + self.base) + _SPREAD_SECONDS, step)
        self.base = base
        self.since = 0

    def _count(self, now: float, *, is_backed: bool) -> None:
        """Update the counters for the time that has passed since the last call.

        The sum of recent steps back always decays. With ``is_backed`` (a majority runs, and does
        not dispute the clocks), the belief's ``age`` grows. If the belief also follows the clocks,
        the sums of recent stops and steps forward decay, and the time counts towards
        ``PROVEN_SECONDS``.
        """
        seconds = now - self._counted_at
        self._counted_at = now
        self.setback = max(self.setback - seconds * _SETTLING_RATE, 0.0)
        if is_backed:
            self.age += seconds
        if is_backed and not self.since:
            self._unproven_seconds += seconds
            self.advance = max(self.advance - seconds * _SETTLING_RATE, 0.0)
            self.stopped *= 0.5 ** (seconds / _STOP_HALF_LIFE_SECONDS)

    def _add_step(self, step: float) -> None:
        """Add a step of the clocks, in seconds, to the sums of recent stops and steps.

        The part that the server's downtime can explain is added to ``stopped``, and the rest to
        ``advance``, the sum of pauses. A small step back is added to ``setback``, and a leap resets
        that sum. After a long stop with no other recent step, ``earliest``, the limit for later
        corrections backwards, becomes the time before that stop.
        """
        of_stop = max(min(step, self.stop), -self.stopped) if self.stop else 0.0
        if of_stop > JUMP_SECONDS and self.stopped + self.advance < 1:
            self.earliest = self.base  # The last run has shown that this base was right.
        self.stop -= of_stop
        self.stopped += of_stop
        self.advance = max(self.advance + step - of_stop, 0.0)
        if abs(step) > JUMP_SECONDS:
            self.setback = self._unproven_seconds = 0.0
        else:
            self.setback = max(self.setback - step, 0.0)
