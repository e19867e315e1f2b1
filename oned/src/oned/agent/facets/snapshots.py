"""The host interface for the disks and system snapshots of a running libvirt domain.

A system snapshot stores the guest's memory and disks inside its qcow2 files.
"""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class Snapshots(Protocol):
    """Resizes, freezes and snapshots the disks of a running domain.

    libvirt refuses to migrate a domain with snapshot metadata, so none is left there.
    """

    async def resize_drive(self, uuid: str, device: str, size_mb: int, lock: Lock) -> None:
        """Set the size of a disk, and tell the guest. This can also shrink it."""

    async def freeze(self, uuid: str, lock: Lock) -> None:
        """Flush and freeze the guest's file systems. Fails without a guest agent."""

    async def thaw(self, uuid: str, lock: Lock) -> None:
        """Unfreeze the guest's file systems. Fails without a guest agent."""

    async def definition(self, uuid: str) -> str:
        """Return the XML from which the domain can be started again, with its passwords."""

    async def create(self, uuid: str, name: str, lock: Lock) -> None:
        """Store the memory and all writable disks as an internal snapshot."""

    async def revert(self, uuid: str, name: str, xml: str, lock: Lock) -> None:
        """Restart the domain from the snapshot that this ``<domainsnapshot>`` describes."""

    async def delete(self, uuid: str, name: str, xml: str, lock: Lock) -> None:
        """Delete the snapshot that the ``<domainsnapshot>`` describes from all disks that have
        it.
        """

    async def forget(self, uuid: str, name: str, lock: Lock) -> None:
        """Drop the metadata that an interrupted revert or delete has left in libvirt, if any."""


SNAPSHOTS = Facet[Snapshots]("snapshots")
