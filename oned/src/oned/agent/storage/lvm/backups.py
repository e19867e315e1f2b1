"""Backs up and restores a logical volume. Its changes are not tracked, so all backups are full."""

from __future__ import annotations

from functools import partial

from oned.agent.facets.backups import DiskFile
from oned.agent.storage.files.backups import TrackedFile
from oned.agent.storage.lvm import activation, allocation, holding, images
from oned.agent.storage.lvm.facet import Lv
from oned.agent.storage.lvm.handle import VolumeHandle


def track(handle: VolumeHandle, uuid: str, device: str) -> TrackedFile:
    """Open an active volume for a backup, like a raw file.

    ``device`` is its name in the domain ``uuid``, or "" if the guest is off.
    """
    file = DiskFile(handle.group.device(handle.name), "raw", uuid if device else "", device)
    return TrackedFile(handle.attempt, file)


class LvmReplacement:
    """Fills a second volume, which then takes the disk's name."""

    def __init__(self, handle: VolumeHandle, volume: Lv) -> None:
        self._handle = handle
        self._volume = volume
        self._partial = ""

    async def begin(self) -> None:
        """Create a temporary volume of the disk's size."""
        self._partial = await allocation.begin(
            self._handle, self._volume.size_mb, self._volume.pool
        )

    async def write(self, chain: list[str]) -> str:
        """Write a backup's files to the temporary volume, and return that volume's name."""
        write = partial(images.overwrite, self._handle, chain=chain)
        await allocation.fill(self._handle, self._partial, write)
        return self._partial

    async def commit(self, written: str) -> None:
        """Replace the disk with the volume ``written``, unless an earlier attempt already has."""
        handle = self._handle
        if written in await holding.require_unused(handle, await handle.read()):
            async with handle.locked() as (group, _):
                await group.rename(written, handle.next)
                await activation.take(handle, group, await handle.read())

    async def settle(self) -> None:
        """Delete the disk's temporary volumes, which discards any uncommitted content."""
        await allocation.remove_partials(self._handle)
