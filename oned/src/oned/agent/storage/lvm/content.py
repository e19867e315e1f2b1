"""Resizes, snapshots and exports a logical volume. Only a thin one has snapshots."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.facets.trees import TREES
from oned.agent.protocol import Location, disk_types
from oned.agent.storage import disks
from oned.agent.storage.guest import Guest
from oned.agent.storage.lvm import activation, allocation, holding, images, sources
from oned.agent.storage.lvm.facet import Lv
from oned.agent.storage.lvm.handle import ASIDE, EXPORT, VolumeHandle


class LvmContent:
    """The data and snapshots of one logical volume."""

    def __init__(
        self, handle: VolumeHandle, guest: Guest | None, scratch: str, *, stays: bool
    ) -> None:
        """Wrap the logical volume that ``handle`` names.

        ``guest`` is the running guest that uses it, if any.

        ``scratch`` is the path prefix of temporary files. With ``stays``, the volume is left active
        after each operation.
        """
        self._handle = handle
        self._attempt = handle.attempt
        self._guest = guest
        self._scratch = scratch
        self._stays = stays

    async def size_mb(self) -> int:
        return activation.require(self._handle, await self._handle.recent()).size_mb

    async def grow(self, size_mb: int) -> None:
        """Grow the volume if it is smaller. A guest that has it open sees the new size."""
        async with self._active() as volume:
            await self._announce(await allocation.grow(self._handle, volume, size_mb))

    async def snapshots(self) -> list[int]:
        """List the complete snapshots, in ascending order."""
        return self._handle.snapshots(await self._handle.recent())

    async def create_snapshot(self, number: int) -> None:
        """Create a snapshot. Raise ``Failed`` unless the volume is thin.

        A leftover with this number is deleted if this VM created it since the zone's last restore,
        and otherwise renamed.
        """
        handle = self._handle
        attempt = self._attempt
        name = self._handle.snapshot(number)
        async with self._active() as volume:
            if not volume.pool:
                raise Failed(f"{handle.path} is not thin, so it cannot have snapshots")
            # A restored zone gives out IDs again.
            if not attempt.noted("vacated"):
                if (left := (await handle.recent()).get(name)) and handle.is_known(left):
                    await self._remove(name)
                elif left:
                    async with handle.locked() as (group, _):
                        await group.rename(name, f"{name}{ASIDE}{attempt.unique_name()}")
                await attempt.note("vacated", True)
            await self._capture(volume, name)

    async def revert(self, number: int) -> None:
        """Give a volume that no guest has open the content and size of a snapshot."""
        handle = self._handle
        name = self._handle.snapshot(number)
        if name not in await holding.require_unused(handle, await handle.recent()):
            raise Failed(f"{handle.path} has no snapshot {number}")
        async with self._active() as volume, handle.locked() as (group, listing):
            growth = max(listing[name].size_mb - volume.size_mb, 0)
            await allocation.reserve(handle, group, listing, volume.pool, growth)
            marks = volume.tags if handle.epoch is None else {*volume.tags, handle.epoch_tag}
            await group.create_snapshot(handle.next, name, "", marks)
            await activation.take(handle, group, await handle.read())

    async def delete_snapshot(self, number: int) -> None:
        async with self._active():
            await self._remove(self._handle.snapshot(number))

    async def export(self, image: Location, snapshot: int | None) -> None:
        """Copy a snapshot, or for None the present content, to the standalone ``image``, unless
        that exists.

        The image is a raw file or a logical volume. Another owner's volume of that name is renamed
        or refused, as in ``allocation.is_published``. A running guest may be writing to the disk.
        """
        system = self._attempt.system
        async with self._active() as volume:
            await self._clean_up()
            if not disk_types.is_file(image):
                await images.reclaim(target := VolumeHandle(self._attempt, image))
                if not await allocation.is_published(target):
                    await self._to_volume(volume, snapshot, target)
                await images.seal(target)
            elif await system.exists(image["path"], image["host"]):
                await system.sync(dirname(image["path"]), image["host"])
            else:
                await system.facet(TREES).make_directory(dirname(image["path"]), image["host"])
                await self._to_file(volume, snapshot, image)
            await self._clean_up()

    async def save(self, image: Location, disk_format: str) -> None:
        """Replace the file of the persistent ``image`` with a copy of this volume in
        ``disk_format``.

        Raises ``Failed`` if a guest has the volume open.
        """
        await holding.require_unused(self._handle, await self._handle.recent())
        async with self._active():
            await sources.to_file(
                self._handle, self._handle.name, image, disk_format, self._scratch
            )

    async def settle(self) -> None:
        """Finish or clean up an interrupted operation, and tell a running guest the disk's size."""
        async with self._active() as volume:
            await self._clean_up()
            await self._announce(volume)

    @asynccontextmanager
    async def _active(self) -> AsyncIterator[Lv]:
        """Activate the volume and yield it.

        Deactivate it afterwards, unless it is to stay active.
        """
        if self._stays:
            yield await activation.activate(self._handle, await self._handle.recent())
        else:
            async with activation.briefly(self._handle) as volume:
                yield volume

    async def _announce(self, volume: Lv) -> None:
        """Tell the running guest, if any, the volume's current size.

        If the guest uses the volume through a device-mapper placeholder from a live migration,
        resize that device first.
        """
        if await self._handle.group.has_stand_in(volume.name):
            await self._handle.group.connect_stand_in(volume.name, volume.size_mb)
        if self._guest:
            await self._guest.resize(volume.size_mb)

    async def _to_volume(self, volume: Lv, snapshot: int | None, target: VolumeHandle) -> None:
        """Copy a snapshot, or for None the present content, to the new volume ``target``."""
        if self._guest and not volume.pool:
            await sources.from_file(target, await self._mirror(volume), "raw", volume.size_mb)
        else:
            source = await self._stable(volume, snapshot)
            await sources.copy_volume(target, self._handle, source.name, source.size_mb)

    async def _to_file(self, volume: Lv, snapshot: int | None, image: Location) -> None:
        """Copy a snapshot, or for None the present content, to the raw file ``image``."""
        attempt = self._attempt
        if self._guest and not volume.pool:
            mirror = disks.local(await self._mirror(volume))

            async def write(temporary: str) -> None:
                """Copy QEMU's local copy of the disk to ``temporary`` on the image's host."""
                await attempt.system.copy(mirror, {**image, "path": temporary}, attempt.lock)

            await disks.publish(attempt, image, write)
        else:
            source = await self._stable(volume, snapshot)
            await sources.to_file(self._handle, source.name, image, "raw", self._scratch)

    async def _mirror(self, volume: Lv) -> str:
        """Have the guest's QEMU copy the disk to a temporary raw file, and return its path."""
        attempt = self._attempt
        path = f"{self._scratch}.part-{self._attempt.unique_name()}"
        assert self._guest is not None
        await attempt.system.create_disk(path, "raw", volume.size_mb, "", attempt.lock)
        await attempt.interruptible(self._guest.copy_to(path, "raw"))
        return path

    async def _stable(self, volume: Lv, snapshot: int | None) -> Lv:
        """Return an active volume to copy from, to which no guest writes.

        That is the given snapshot. For None, it is ``volume`` itself, or a new temporary snapshot
        if the guest runs.
        """
        handle = self._handle
        if snapshot is None and self._guest is None:
            return volume
        name = handle.name + EXPORT if snapshot is None else handle.snapshot(snapshot)
        if snapshot is None:
            await self._capture(volume, name)
        async with handle.locked() as (group, listing):
            if name not in listing:
                raise Failed(f"{handle.path} has no snapshot {snapshot}")
            await group.activate(name)
            return listing[name]

    async def _capture(self, volume: Lv, name: str) -> None:
        """Create the thin snapshot ``name`` of the volume unless it exists, and grow the pool to
        fit it.

        A running guest's file systems are frozen if possible, but only after the wait for the
        volume group's lock.
        """
        handle = self._handle
        async with handle.locked() as (group, listing), AsyncExitStack() as stack:
            if name not in listing:
                await allocation.reserve(handle, group, listing, volume.pool, volume.size_mb)
                if self._guest:
                    await stack.enter_async_context(self._guest.quiesced())
                await group.create_snapshot(name, handle.name, "", handle.new_tags)

    async def _remove(self, name: str) -> None:
        """Delete the logical volume ``name``, if it exists."""
        if name in await self._handle.recent():
            async with self._handle.locked() as (group, listing):
                await allocation.remove(self._handle, group, listing, [listing[name]])

    async def _clean_up(self) -> None:
        """Remove the temporary snapshot and files, and deactivate the snapshots that were read."""
        handle = self._handle
        await disks.remove_partial(self._attempt.system, disks.local(self._scratch))
        listing = await handle.recent()
        active = [
            name
            for name in map(handle.snapshot, handle.snapshots(listing))
            if listing[name].is_active
        ]
        if active or handle.name + EXPORT in listing:
            async with handle.locked() as (group, listing):
                if active:
                    await group.deactivate(active)
                if export := listing.get(handle.name + EXPORT):
                    await allocation.remove(handle, group, listing, [export])
