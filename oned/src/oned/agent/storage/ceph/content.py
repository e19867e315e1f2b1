"""Resizes, snapshots and exports an RBD image. Snapshots are named by number, as in OpenNebula."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Location
from oned.agent.storage import unexpected
from oned.agent.storage.ceph.backups import TrackedRbd
from oned.agent.storage.ceph.rbd import EXPORT, RbdImage
from oned.agent.storage.content import Capturable
from oned.agent.storage.guest import Guest


class RbdContent:
    def __init__(self, attempt: Attempt, location: Location, guest: Guest | None) -> None:
        self._attempt = attempt
        self._guest = guest
        self._location = location
        self._image = RbdImage(attempt, location)
        self._name = self._image.name
        self._cluster = self._image.cluster

    async def size_mb(self) -> int:
        return await self._cluster.size_mb(self._name)

    async def grow(self, size_mb: int) -> None:
        """Grow the volume if it is smaller. A guest that has it open sees the new size."""
        await self._finish_revert()
        if self._guest is None:
            await self._attempt.check()
            await self._cluster.grow(self._name, size_mb)
        elif await self.size_mb() < size_mb:
            await self._guest.resize(size_mb)

    async def snapshots(self) -> list[int]:
        """List the complete snapshots, in ascending order."""
        names = {*await self._cluster.snapshots(self._name), *await self._former()}
        return sorted(map(int, filter(str.isdecimal, names)))

    async def create_snapshot(self, number: int) -> None:
        """Create a snapshot. One that already had this number is renamed to ``*.stale-*``."""
        attempt = self._attempt
        name = f"{self._name}@{number}"
        await self._finish_revert()
        # A restored zone gives out IDs again.
        if not attempt.noted("vacated"):
            if str(number) in await self._cluster.snapshots(self._name):
                stale = await unexpected.new_name(attempt, name, ".stale-")
                await attempt.check()
                await self._cluster.rename(name, stale)
            await attempt.note("vacated", True)
        await self._capture(name)

    async def revert(self, number: int) -> None:
        """Give a volume that no guest has open the content and size of a snapshot."""
        if number not in await self.snapshots():
            raise Failed(f"{self._name} has no snapshot {number}")
        await self._image.revert((await self._former()).get(str(number), str(number)))

    async def delete_snapshot(self, number: int) -> None:
        await self._finish_revert()
        await self._image.remove_snapshots(str(number))
        if former := (await self._former()).get(str(number)):
            await self._image.remove_former_snapshot(former)

    async def export(self, image: Location, snapshot: int | None) -> None:
        """Copy a snapshot, or for None the present content, to the standalone RBD image ``image``,
        unless that exists with the right owner.

        An interrupted revert is finished first. A running guest may be writing to the disk.
        """
        await self.settle()
        await RbdImage(self._attempt, image).publish(partial(self._copy, snapshot))
        await self._image.remove_snapshots(EXPORT)

    @asynccontextmanager
    async def capturing(self, guest: Guest) -> AsyncIterator[tuple[Capturable, str]]:  # noqa: ARG002
        """Yield the disk, and no path, since a snapshot captures it."""
        yield TrackedRbd(self._attempt, self._location), ""

    async def export_captured(self, image: Location) -> None:
        """Create ``image`` from the captured snapshot if it is missing, and delete the snapshot."""
        source = f"{self._name}@{EXPORT}"
        await self._attempt.say(f"Copying {source}")
        await RbdImage(self._attempt, image).publish(partial(self._cluster.copy, source))
        await self._image.remove_snapshots(EXPORT)

    async def settle(self) -> None:
        """Finish an interrupted revert, and delete the temporary snapshot of an export."""
        await self._finish_revert()
        await self._image.remove_snapshots(EXPORT)

    async def _copy(self, snapshot: int | None, target: str) -> None:
        """Copy a snapshot to the new image ``target``. For None, take a temporary one first."""
        source = f"{self._name}@{EXPORT if snapshot is None else snapshot}"
        if snapshot is None:
            await self._capture(source)
        else:
            source = (await self._former()).get(str(snapshot), source)
        await self._attempt.say(f"Copying {source}")
        await self._cluster.copy(source, target)

    async def _capture(self, snapshot: str) -> None:
        """Create an RBD snapshot, with a running guest's file systems frozen if possible."""
        await self._attempt.check()
        if self._guest:
            async with self._guest.quiesced():
                await self._cluster.create_snapshot(snapshot)
        else:
            await self._cluster.create_snapshot(snapshot)

    async def _former(self) -> dict[str, str]:
        """Return this image's snapshots that are stored in other RBD images, as a map from ``N`` to
        ``pool/image@N``.

        OpenNebula reverts by renaming the image and cloning a snapshot, which leaves the older
        snapshots in the renamed image.
        """
        return await self._image.former_snapshots(await self._image.metadata())

    async def _finish_revert(self) -> None:
        """Complete an interrupted revert of the image, if there is one."""
        await self._image.finish_revert(await self._image.metadata())
