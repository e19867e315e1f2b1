"""Primitives that change the devices of a running domain."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class Devices(Protocol):
    """``xml`` is one element of a domain's ``<devices>``."""

    async def domain_xml(self, uuid: str) -> str:
        """Return the domain's XML, with the devices that it has now."""

    async def attach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Add a device. Never cancelled: libvirt might still add it later."""

    async def detach(self, uuid: str, xml: str, lock: Lock) -> None:
        """Ask the guest to release a device, which it may do at once, later or never."""

    async def change_media(self, uuid: str, xml: str, lock: Lock) -> None:
        """Insert the ``<source>`` of a CD-ROM drive, or eject the CD if there is none."""


DEVICES = Facet[Devices]("devices")
