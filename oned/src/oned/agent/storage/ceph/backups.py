"""Backs up and restores an RBD image.

A checkpoint, which tracks the changes since a backup, is an RBD snapshot.
"""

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
        """Return the name of each of the image's snapshots, mapped to True for valid."""
        return dict.fromkeys(await self._image.cluster.snapshots(self._image.name), True)

    async def add(self, name: str) -> None:
        """Create a checkpoint with this name."""
        await self._image.cluster.create_snapshot(f"{self._image.name}@{name}")

    async def remove(self, name: str) -> None:
        """Delete the checkpoint with this name."""
        await self._image.remove_snapshots(name)

    async def export(self, name: str, since: str, path: str) -> None:
        """Copy the disk, as of the new checkpoint ``name``, to a qcow2 file at ``path``.

        If ``since`` names an earlier checkpoint, copy only the changes after it.
        """
        await self._image.cluster.back_up(f"{self._image.name}@{name}", since, path)


class RbdReplacement:
    """Overwrites the image in place. A snapshot brings the former content back."""

    def __init__(self, attempt: Attempt, location: Location) -> None:
        self._attempt = attempt
        self._image = RbdImage(attempt, location)

    async def begin(self) -> None:
        """Snapshot the image, so that it is rolled back unless ``commit`` follows."""
        await self._image.begin_overwrite()

    async def write(self, chain: list[str]) -> str:
        """Overwrite the image with a chain. Return "", since ``commit`` needs no file."""
        await _overwrite(self._attempt, chain, self._image.cluster.qemu_name(self._image.name))
        return ""

    async def commit(self, written: str) -> None:  # noqa: ARG002
        """Keep the new content, and delete the snapshot of the former one."""
        await self._image.end_overwrite(is_complete=True)

    async def settle(self) -> None:
        """Roll back an uncommitted overwrite, and delete the snapshot that was taken for it."""
        await self._image.end_overwrite(is_complete=False)


async def restore_image(attempt: Attempt, work: Work, fetch: Fetch) -> None:
    """Create an image from the chain that ``fetch`` downloads, unless it exists with the right
    owner.

    ``RbdImage.publish`` renames or refuses any other image of that name.
    """
    image = RbdImage(attempt, work["volume"])

    async def write(name: str) -> None:
        """Fetch the chain, and write it to a new RBD image of this name."""
        chain, size_mb = await fetch()
        await image.cluster.create(name, size_mb)
        await _overwrite(attempt, chain, image.cluster.qemu_name(name))

    await image.publish(write)


async def convert_exports(attempt: Attempt, exports: Sequence[str], path: str) -> None:
    """Create a qcow2 file from the files of an ``rbd export`` and the diffs that follow it."""
    await attempt.system.facet(EXPORTS)(exports, path, attempt.lock)


async def _overwrite(attempt: Attempt, chain: list[str], target: str) -> None:
    """Write a chain over the RBD image that QEMU opens as ``target``."""
    await attempt.system.facet(BACKUPS).overwrite(chain, disks.local(target), "raw", attempt.lock)
