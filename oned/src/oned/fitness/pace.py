"""Detects that a server's CPU or disk is much slower than its peers' at the same small job.

A thread of the server feeds each probe with samples. The event loop calls ``facts`` for the figure
to send to the peers, and ``judge`` with the peers' figures by name.
"""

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
"""The smallest timer delay that is reported, however quick the peers are."""

OWN_WORK = 4
"""A delay must be this many times the CPU time that the server has used meanwhile.

Otherwise the server is merely busy, with its share of the machine or its quota, as its successor
would be.
"""

PERIOD_SECONDS = 2.0
"""The CPU must be slow in each of the last two periods, so that one pause does not count."""

SYNC_SECONDS = 0.05
"""The duration from which a sync counts as slow."""

SHARED_SECONDS = 0.5
"""If no server syncs faster than this, the zone reports that its disks are slow."""

PAUSE_SECONDS = 1.5
"""The pause after a quick sync."""

SYNCS = 4
HANG_SECONDS = 3.0
"""A single sync that takes this long is enough for the disk to count as slow."""


class _Wakeup(NamedTuple):
    at: float
    late: float
    used: float


def _slower(own: float, peers: Mapping[str, float]) -> str:
    """Return a phrase that compares the duration ``own`` with the fastest peer's, in ms.

    Return "" if there is no peer, or this server is not ``TIMES_SLOWER`` times slower.
    """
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
        """Return how late timers fire, in seconds, or None without recent samples.

        The delay is averaged over each of the last two windows of ``PERIOD_SECONDS``, and the
        higher mean is returned.
        """
        return max(
            (fmean([wakeup.late for wakeup in period]) for period in self._periods() if period),
            default=None,
        )

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        """Yield a ``CPU`` finding if timers fire far later here than on the fastest peer.

        That must hold in each of the last two windows of ``PERIOD_SECONDS``. Delays that the
        server's own CPU use explains do not count.
        """
        delay = min(_unexplained(period) for period in self._periods())
        if delay >= LATE_SECONDS and (comparison := _slower(delay, peers)):
            yield CPU.found(f"is starved of CPU: timers are late by {comparison}")

    def _periods(self) -> list[list[_Wakeup]]:
        """Return two lists of wake-ups: of the last ``PERIOD_SECONDS``, and of the period
        before.
        """
        now = self._now()
        wakeups = tuple(self._wakeups)
        return [[it for it in wakeups if (now - it.at) // PERIOD_SECONDS == age] for age in (0, 1)]


def _unexplained(wakeups: Sequence[_Wakeup]) -> float:
    """Return the timers' mean delay in seconds, or 0 if the server's own CPU use explains it."""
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
        """Start timing a sync."""
        self._began = self._now()

    def cancel(self) -> None:
        """Undo ``begin`` without recording a duration, because nothing was synced."""
        self._began = None

    def end(self) -> float:
        """Record the duration of the sync, and return the seconds to pause before the next.

        The pause is shorter after a slow sync.
        """
        began = self._began
        self._began = None
        assert began is not None
        self._seconds.append(seconds := self._now() - began)
        return 0.2 if seconds >= SYNC_SECONDS else PAUSE_SECONDS

    def facts(self) -> float | None:
        """Return the seconds of the slowest recent or running sync, or None without data."""
        # The current sync counts at once, or a peer would take a shared fault for its own.
        seconds = tuple(self._seconds)
        waited = self.waited()
        return max([*seconds, waited]) if seconds or waited >= SYNC_SECONDS else None

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        """Yield a finding if syncs on this disk are slow.

        It is ``DISK_SPEED`` if a peer's disk is far faster, or else ``DISKS_SLOW`` if all servers'
        disks are slow.
        """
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

    def is_failing(self) -> bool:
        """Return True if syncs end with an error."""
        return False

    def waited(self) -> float:
        """Return how long the current sync has taken so far, or 0 between syncs."""
        began = self._began
        return 0.0 if began is None else self._now() - began
