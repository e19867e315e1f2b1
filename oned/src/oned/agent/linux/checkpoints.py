"""``virsh save`` and ``virsh restore``."""

from __future__ import annotations

from oned.agent.facets.checkpoints import Checkpoints
from oned.agent.linux import files, libvirt
from oned.agent.system import Lock

_COMPLETE = b"LibvirtQemudSave"
"""libvirt writes this header last."""


class _Checkpoints:
    async def save(self, uuid: str, path: str, lock: Lock) -> None:
        await libvirt.change("save", uuid, path, lock=lock, outlives_agent=True)

    async def is_complete(self, path: str) -> bool:
        return await files.in_thread(_header, path) == _COMPLETE

    async def restore(self, path: str, lock: Lock) -> None:
        await libvirt.change("restore", "--paused", path, lock=lock, outlives_agent=True)


def facet() -> Checkpoints:
    return _Checkpoints()


def _header(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read(len(_COMPLETE))
