"""The host interface that changes the capacity and the limits of a running libvirt domain."""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol.devices import Bandwidth
from oned.agent.system import Facet, Lock


class Tuning(Protocol):
    """Each sets an absolute value, and is never cancelled: libvirt might still set it later."""

    async def set_vcpus(self, uuid: str, count: int, lock: Lock) -> None:
        """Set the number of vCPUs.

        When lowering it, raise ``Failed`` if the guest does not release a vCPU within a few
        seconds.
        """

    async def set_balloon(self, uuid: str, memory_mb: int, lock: Lock) -> None:
        """Set the target of the guest's memory balloon, without waiting for the guest to reach
        it.
        """

    async def set_shares(self, uuid: str, shares: int, lock: Lock) -> None:
        """Set the domain's CPU shares: its weight against other guests."""

    async def set_bandwidth(self, uuid: str, mac: str, limits: Bandwidth, lock: Lock) -> None: ...


TUNING = Facet[Tuning]("tuning")
