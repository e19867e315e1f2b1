"""Backs up and restores an RBD image. A checkpoint is a snapshot."""

from __future__ import annotations

from collections.abc import Sequence

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS
from oned.agent.protocol import Location, Work
from oned.agent.storage import disks
from oned.agent.storage.ceph.facet import EXPORTS
from oned.agent.storage.ceph.rbd import RbdImage
from oned.agent.storage.interface import Fetch


class TrackedRbd:
    open_file = None
    exports_checkpoint = True

    def __init__(self, attempt: Attempt, location: Location) -> None:
        self._image = RbdImage(attempt, location)

    async def checkpoints(self) -> dict[str, bool]:
        return dict.fromkeys(await self._image.cluster.snapshots(self._image.name), True)

    async def add(self, name: str) -> None:
        await self._image.cluster.create_snapshot(f"{self._image.name}@{name}")

    async def remove(self, name: str) -> None:
        await self._image.remove_snapshots(name)

    async def export(self, name: str, since: str, path: str) -> None:
        await self._image.cluster.back_up(f"{self._image.name}@{name}", since, path)


class RbdReplacement:
    """Overwrites the image in place. A snapshot brings the former content back."""

    def __init__(self, attempt: Attempt, location: Location) -> None:
        self._attempt = attempt
        self._image = RbdImage(attempt, location)

    async def begin(self) -> None:
        await self._image.begin_overwrite()

    async def write(self, chain: list[str]) -> str:
        await _overwrite(self._attempt, chain, self._image.cluster.qemu_name(self._image.name))
        return ""

    async def commit(self, written: str) -> None:  # noqa: ARG002
        await self._image.end_overwrite(is_complete=True)

    async def settle(self) -> None:
        await self._image.end_overwrite(is_complete=False)


async def restore_image(attempt: Attempt, work: Work, fetch: Fetch) -> None:
    image = RbdImage(attempt, work["volume"])

    async def write(name: str) -> None:
        chain, size_mb = await fetch()
        await image.cluster.create(name, size_mb)
        await _overwrite(attempt, chain, image.cluster.qemu_name(name))

    await image.publish(write)


async def convert_exports(attempt: Attempt, exports: Sequence[str], path: str) -> None:
    await attempt.system.facet(EXPORTS)(exports, path, attempt.lock)


async def _overwrite(attempt: Attempt, chain: list[str], target: str) -> None:
    await attempt.system.facet(BACKUPS).overwrite(chain, disks.local(target), "raw", attempt.lock)
