"""Delays the scheduling of new VMs by SCHED_MAX_WND_TIME, so that a script can deploy them first.

The window opens with the first VM that it holds back. It releases all of them when its time is
over, or when it holds SCHED_MAX_WND_LENGTH VMs.
"""

from oned.config.cloud import SchedulerSettings


class Window:
    """Holds pending VMs back, to schedule them together after a time or once there are enough."""

    def __init__(self, settings: SchedulerSettings) -> None:
        self._seconds = settings.window_seconds
        self._most = settings.window_vms
        self._held: set[int] = set()
        self._passed: set[int] = set()
        self._closes_at = 0.0

    def __bool__(self) -> bool:
        """Return True if any VM is held back."""
        return bool(self._held)

    def __contains__(self, oid: int) -> bool:
        """Return True if this VM is held back."""
        return oid in self._held

    def holds(self, oid: int, now: float) -> bool:
        """Add the pending VM ``oid`` to the window, which opens if it was empty, and return True.

        Return False and change nothing if the VM was already released, or SCHED_MAX_WND_TIME is 0.
        """
        if not self._seconds or oid in self._passed:
            return False
        if not self._held:
            self._closes_at = now + self._seconds
        self._held.add(oid)
        return True

    def forget(self, oid: int) -> None:
        """Drop a VM that is no longer pending, so that it is held back again the next time."""
        self._held.discard(oid)
        self._passed.discard(oid)

    def close(self, now: float) -> list[int]:
        """Release the held VMs and return their IDs if the window has expired or is full; else
        [].
        """
        if now < self._closes_at and len(self._held) < self._most:
            return []
        passing = self._held
        self._held = set()
        self._passed |= passing
        return sorted(passing)

    def admit(self, waiting: set[int], now: float) -> set[int]:
        """Update the window from the IDs of all pending VMs, and return those that may be
        scheduled.
        """
        for oid in (self._held | self._passed) - waiting:
            self.forget(oid)
        held = {oid for oid in waiting if self.holds(oid, now)}
        return waiting - held.difference(self.close(now))
