"""SCHED_MAX_WND_TIME: VMs wait before the scheduler sees them, so that a script can come first."""

from __future__ import annotations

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
        return bool(self._held)

    def __contains__(self, oid: int) -> bool:
        return oid in self._held

    def holds(self, oid: int, now: float) -> bool:
        """Take a VM that waits, unless it has passed. Return whether it must wait here."""
        if not self._seconds or oid in self._passed:
            return False
        if not self._held:
            self._closes_at = now + self._seconds
        self._held.add(oid)
        return True

    def forget(self, oid: int) -> None:
        """A VM no longer waits. The next time, it must pass again."""
        self._held.discard(oid)
        self._passed.discard(oid)

    def close(self, now: float) -> list[int]:
        """Let the VMs pass if it is time, and return them."""
        if now < self._closes_at and len(self._held) < self._most:
            return []
        passing = self._held
        self._held = set()
        self._passed |= passing
        return sorted(passing)

    def admit(self, waiting: set[int], now: float) -> set[int]:
        """Follow all VMs that wait at once, and return those that have passed."""
        for oid in (self._held | self._passed) - waiting:
            self.forget(oid)
        held = {oid for oid in waiting if self.holds(oid, now)}
        return waiting - held.difference(self.close(now))
