"""Compares a server's CPU and disk with those of its peers, at the same small job.

A thread of the server feeds each probe with samples, and the event loop reads them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from statistics import fmean
from typing import NamedTuple

from oned.fitness.impairments import CPU, DISK_SPEED, Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import DISKS_SLOW

TIMES_SLOWER = 10
"""How much slower than its fastest peer a server must be."""

WAKE_SECONDS = 0.1
"""The mean time for which the timer is set."""

LATE_SECONDS = 0.03
"""A smaller delay harms nobody, however quick the peers are."""

OWN_WORK = 4
"""A delay must be this many times the CPU time that the server has used meanwhile.

Otherwise the server is merely busy, with its share of the machine or its quota, as its successor
would be.
"""

PERIOD_SECONDS = 2.0
"""The CPU must be slow in each of the last two periods, so that one pause does not count."""

SYNC_SECONDS = 0.05
"""A quicker sync harms nobody."""

SHARED_SECONDS = 0.5
"""If no server syncs faster than this, the zone reports that its disks are slow."""

PAUSE_SECONDS = 1.5
"""The pause after a quick sync."""

SYNCS = 4
HANG_SECONDS = 3.0
"""A sync that has not ended by then counts by itself."""


class _Wakeup(NamedTuple):
    at: float
    late: float
    used: float


def _slower(own: float, peers: Mapping[str, float]) -> str:
    """Compare with the fastest peer. Return "" unless this server is far slower."""
    name = min(peers, key=lambda it: (peers[it], it), default=None)
    if name is None or own < TIMES_SLOWER * peers[name]:
        return ""
    return f"{own * 1000:.0f} ms, against {peers[name] * 1000:.1f} ms on {name}"


class CpuProbe(Probe[float]):
    """Shares how late timers wake the server, on average."""

    name = "cpu"
    shares = float

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._wakeups: deque[_Wakeup] = deque(maxlen=int(4 * PERIOD_SECONDS / WAKE_SECONDS))

    def woke(self, late: float, used: float) -> None:
        """Record a timer's delay, and the process's CPU time since it was set, in seconds."""
        self._wakeups.append(_Wakeup(self._now(), max(late, 0.0), used))

    def facts(self) -> float | None:
        return max(
            (fmean([it.late for it in each]) for each in self._periods() if each), default=None
        )

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        delay = min(_unexplained(each) for each in self._periods())
        if delay >= LATE_SECONDS and (comparison := _slower(delay, peers)):
            yield CPU.found(f"is starved of CPU: timers are late by {comparison}")

    def _periods(self) -> list[list[_Wakeup]]:
        now = self._now()
        wakeups = tuple(self._wakeups)
        return [[it for it in wakeups if (now - it.at) // PERIOD_SECONDS == age] for age in (0, 1)]


def _unexplained(wakeups: Sequence[_Wakeup]) -> float:
    """Return the mean delay, or 0 if the server's own work explains it."""
    late = sum(it.late for it in wakeups)
    used = sum(it.used for it in wakeups)
    return late / len(wakeups) if late > OWN_WORK * used else 0.0


class DiskProbe(Probe[float]):
    """Shares how long the slowest of the last syncs took, and judges by the quickest."""

    name = "disk"
    shares = float

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._seconds: deque[float] = deque(maxlen=SYNCS)
        self._began: float | None = None

    def begin(self) -> None:
        self._began = self._now()

    def cancel(self) -> None:
        """Undo ``begin`` without recording a duration, because nothing was synced."""
        self._began = None

    def end(self) -> float:
        """Record the end of a sync, and return the pause: a slow one is repeated soon."""
        began = self._began
        self._began = None
        assert began is not None
        self._seconds.append(seconds := self._now() - began)
        return 0.2 if seconds >= SYNC_SECONDS else PAUSE_SECONDS

    def facts(self) -> float | None:
        # The current sync counts at once, or a peer would take a shared fault for its own.
        seconds = tuple(self._seconds)
        waited = self.waited()
        return max([*seconds, waited]) if seconds or waited >= SYNC_SECONDS else None

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        seconds = tuple(self._seconds)
        waited = self.waited()
        hanging = waited if waited >= HANG_SECONDS else 0.0
        least = max(min(seconds) if len(seconds) == SYNCS else 0.0, hanging)
        # A sync that has hung still counts during the next, or the zone's problem would flap.
        hung = seconds[-1] if seconds and seconds[-1] >= HANG_SECONDS else 0.0
        if least >= SYNC_SECONDS and (comparison := _slower(least, peers)):
            yield DISK_SPEED.found(f"has a slow disk: a sync takes {comparison}")
        elif min([max(least, hung), *peers.values()]) >= SHARED_SECONDS:
            yield DISKS_SLOW.found(f"A sync takes over {SHARED_SECONDS} s on every server's disk")

    def waited(self) -> float:
        """Return how long the current sync has taken so far, or 0 between syncs."""
        began = self._began
        return 0.0 if began is None else self._now() - began
