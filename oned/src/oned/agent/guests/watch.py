"""Tells when it is worth asking libvirt for its domains, which costs a process each time."""

from __future__ import annotations

from oned.agent.execution.attempt import clock
from oned.agent.system import System

_SETTLE_SECONDS = 1.0


class DomainWatch:
    def __init__(self, system: System) -> None:
        self._system = system
        self._version: int | None = None
        self._due: float | None = clock()

    async def may_have_changed(self) -> bool:
        """Return True if the caller should list the domains again, because they may have changed.

        That is so on the first call, after each change, and once more a second later. If changes
        cannot be detected, it is so every second.
        """
        version = await self._system.domains_version()
        if version != self._version:
            # The version may be a moment ahead of libvirt's list: look now, and once more.
            self._version = version
            self._due = clock() + _SETTLE_SECONDS
            return True
        if self._due is None or clock() < self._due:
            return False
        self._due = clock() + _SETTLE_SECONDS if version is None else None
        return True
