"""Saves a guest's memory to a file, the checkpoint, and restores it, with virsh."""

from __future__ import annotations

import asyncio

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.checkpoints import Checkpoints
from oned.agent.linux import apparmor, files, libvirt, migrations
from oned.agent.system import Lock

_COMPLETE = b"LibvirtQemudSave"
"""libvirt writes this header last."""
_GUEST_AGENT_SECONDS = 10
_RECONNECT_SECONDS = (0, 0.2, 0.4, 0.8)
"""libvirt learns of the guest agent only once the guest runs again."""


class _Checkpoints:
    async def save(self, uuid: str, path: str, lock: Lock) -> None:
        """Save a domain's memory to the existing file ``path``, and stop the domain.

        If saving fails, the domain keeps running.
        """
        await libvirt.change("save", uuid, path, lock=lock, outlives_agent=True)

    async def is_complete(self, path: str) -> bool:
        """Whether libvirt has finished writing this existing file."""
        return await files.in_thread(_header, path, len(_COMPLETE)) == _COMPLETE

    async def restore(self, path: str, lock: Lock) -> None:
        """Start a domain, paused, from the checkpoint at ``path``, with its disks' paths brought up
        to date.

        If the checkpoint names OpenNebula's QEMU binary and this host lacks it, that name is first
        erased from the checkpoint.
        """
        await migrations.drop_missing_emulator(path)
        command = ["restore", "--paused", path]
        saved = await definition(path)
        xml = migrations.relocated(saved, {}, 0) if migrations.names_layers(saved) else saved
        if (xml := xml and await apparmor.name_backing_files(xml)) != saved:
            command.append("--xml=/proc/self/fd/0")
        await libvirt.change(*command, text=xml, lock=lock, outlives_agent=True)

    async def set_clock(self, uuid: str) -> None:
        """Try to set the guest's clock to the host's time.

        Ignore errors, such as no guest agent.
        """
        for pause in _RECONNECT_SECONDS:
            await asyncio.sleep(pause)
            try:
                await libvirt.change("domtime", uuid, "--now", seconds=_GUEST_AGENT_SECONDS)
            except (Failed, Unavailable) as error:
                if "not connected" in str(error):
                    continue
            return


def facet() -> Checkpoints:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Checkpoints()


async def definition(path: str) -> str:
    """Return the domain XML, which follows the header of a checkpoint; empty if there is none."""
    head = await files.in_thread(_header, path, migrations.DEFINITION_BYTES_MAX)
    start = head.find(b"<domain ")
    return head[start:].partition(b"\0")[0].decode(errors="replace") if start >= 0 else ""


def _header(path: str, size: int) -> bytes:
    """Return the first ``size`` bytes of a file."""
    with open(path, "rb") as file:
        return file.read(size)
