"""The host interface that changes the devices of a running libvirt domain.

``xml`` is one element of the domain's ``<devices>``.
"""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class Devices(Protocol):
    """``xml`` is one element of a domain's ``<devices>``."""

    async def domain_xml(self, uuid: str) -> str:
        """Return the domain's XML, with the devices that it has now."""

    async def attach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Hotplug the device ``xml`` into a domain.

        Do not cancel this call, because libvirt might still add the device later.
        """

    async def detach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Ask the guest to release a device, which it may do at once, later or never."""

    async def change_media(self, uuid: str, xml: str, lock: Lock) -> None:
        """Insert the CD that the ``<source>`` in a drive's ``xml`` names, or eject the CD if it
        has no source.
        """


DEVICES = Facet[Devices]("devices")
