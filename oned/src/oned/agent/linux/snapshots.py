"""Live resizing, file system freezes and system snapshots, through virsh."""

from __future__ import annotations

from contextlib import suppress

from oned.agent.errors import Failed
from oned.agent.facets.snapshots import Snapshots
from oned.agent.linux import libvirt
from oned.agent.system import Lock

_GUEST_AGENT_SECONDS = 60


class _Snapshots:
    async def resize_drive(self, uuid: str, device: str, size_mb: int, lock: Lock) -> None:
        await _change(lock, "blockresize", uuid, device, f"{size_mb}MiB")

    async def freeze(self, uuid: str, lock: Lock) -> None:
        await libvirt.change("domfsfreeze", uuid, lock=lock, seconds=_GUEST_AGENT_SECONDS)

    async def thaw(self, uuid: str, lock: Lock) -> None:
        await libvirt.change("domfsthaw", uuid, lock=lock, seconds=_GUEST_AGENT_SECONDS)

    async def definition(self, uuid: str) -> str:
        """Return the XML from which the domain can be started again, with its passwords."""
        return await libvirt.query("dumpxml", uuid, "--migratable", "--security-info")

    async def create(self, uuid: str, name: str, lock: Lock) -> None:
        """Store the memory and all writable disks as an internal snapshot."""
        await _change(lock, "snapshot-create-as", uuid, name, "--no-metadata", "--atomic")

    async def revert(self, uuid: str, name: str, xml: str, lock: Lock) -> None:
        """Restart the domain from the snapshot that this ``<domainsnapshot>`` describes."""
        await _redefine(uuid, xml, lock)
        try:
            await _change(lock, "snapshot-revert", uuid, name, "--running", "--force")
        finally:
            await self.forget(uuid, name, lock)

    async def delete(self, uuid: str, name: str, xml: str, lock: Lock) -> None:
        """Delete the snapshot that the ``<domainsnapshot>`` describes from all disks that have
        it.
        """
        await _redefine(uuid, xml, lock)
        await _change(lock, "snapshot-delete", uuid, name)

    async def forget(self, uuid: str, name: str, lock: Lock) -> None:
        """Drop the metadata that an interrupted revert or delete has left in libvirt, if any."""
        with suppress(Failed):
            await _change(lock, "snapshot-delete", uuid, name, "--metadata")


def facet() -> Snapshots:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Snapshots()


async def _redefine(uuid: str, xml: str, lock: Lock) -> None:
    """Give libvirt the metadata of an existing snapshot, so that it can revert to or delete it."""
    await _change(lock, "snapshot-create", uuid, "/proc/self/fd/0", "--redefine", text=xml)


async def _change(lock: Lock, *arguments: str, text: str = "") -> None:
    """Run virsh with ``text`` as input and no timeout. It keeps ``lock`` if the agent is killed."""
    await libvirt.change(*arguments, text=text, lock=lock, outlives_agent=True)
