"""Backs up and restores a logical volume. It has no checkpoints, so all backups are full."""

from __future__ import annotations

from functools import partial

from oned.agent.facets.backups import DiskFile
from oned.agent.storage.files.backups import TrackedFile
from oned.agent.storage.lvm import activation, allocation, holding, images
from oned.agent.storage.lvm.facet import Lv
from oned.agent.storage.lvm.lvs import Lvs


def track(lvs: Lvs, uuid: str, device: str) -> TrackedFile:
    """An active volume is copied like a raw file."""
    file = DiskFile(lvs.group.device(lvs.name), "raw", uuid if device else "", device)
    return TrackedFile(lvs.attempt, file)


class LvmReplacement:
    """Fills a second volume, which then takes the disk's name."""

    def __init__(self, lvs: Lvs, volume: Lv) -> None:
        self._lvs, self._volume, self._partial = lvs, volume, ""

    async def begin(self) -> None:
        self._partial = await allocation.begin(self._lvs, self._volume.size_mb, self._volume.pool)

    async def write(self, chain: list[str]) -> str:
        write = partial(images.overwrite, self._lvs, chain=chain)
        await allocation.fill(self._lvs, self._partial, write)
        return self._partial

    async def commit(self, written: str) -> None:
        lvs = self._lvs
        if written in await holding.require_unused(lvs, await lvs.read()):
            async with lvs.locked() as (group, _):
                await group.rename(written, lvs.next)
                await activation.take(lvs, group, await lvs.read())

    async def settle(self) -> None:
        await allocation.remove_partials(self._lvs)
