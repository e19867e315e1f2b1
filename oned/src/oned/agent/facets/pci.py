"""Lists the PCI devices that the host has now."""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol.inventory import Device
from oned.agent.system import Facet


class ListDevices(Protocol):
    async def __call__(self) -> list[Device]: ...


PCI = Facet[ListDevices]("pci")
