"""Resizes, snapshots and exports a logical volume. Only a thin one has snapshots."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.execution import group_locks
from oned.agent.facets.trees import TREES
from oned.agent.protocol import Location, disk_types
from oned.agent.storage import captured, disks
from oned.agent.storage.content import Capturable
from oned.agent.storage.guest import Guest
from oned.agent.storage.lvm import activation, allocation, backups, holding, images, sources
from oned.agent.storage.lvm.facet import Lv
from oned.agent.storage.lvm.handle import ASIDE, EXPORT, VolumeHandle


@dataclass(frozen=True)
class _ThinCapture:
    """Captures a thin volume with its one temporary snapshot, whatever the checkpoint's name."""

    create_snapshot: Callable[[], Awaitable[None]]
    delete_snapshot: Callable[[], Awaitable[None]]
    open_file = None
    exports_checkpoint = True

    async def add(self, name: str) -> None:  # noqa: ARG002
        """Create the snapshot."""
        await self.create_snapshot()

    async def remove(self, name: str) -> None:  # noqa: ARG002
        """Delete the snapshot."""
        await self.delete_snapshot()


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
        async with self._active() as volume:
            await self._clean_up()
            await self._publish(
                image,
                partial(self._to_volume, volume, snapshot),
                partial(self._to_file, volume, snapshot, image),
            )

    @asynccontextmanager
    async def capturing(self, guest: Guest) -> AsyncIterator[tuple[Capturable, str]]:
        """Yield the disk that ``guest`` has open, and the path for QEMU's copy of it.

        A thin volume takes a snapshot instead: its path is "", and its group is locked meanwhile.
        """
        handle = self._handle
        async with self._active() as volume:
            if volume.pool:
                name = handle.name + EXPORT
                create = partial(self._capture, volume, name)
                async with group_locks.keep(self._attempt, handle.group_name):
                    yield _ThinCapture(create, partial(self._remove, name)), ""
            else:
                path = self._scratch + captured.SUFFIX
                yield backups.track(handle, guest.uuid, guest.device), path

    async def export_captured(self, image: Location) -> None:
        """Create the volume or raw file ``image`` from the capture, and delete the capture.

        An existing image is kept. Raises ``Failed`` if both are missing.
        """
        handle = self._handle
        path = self._scratch + captured.SUFFIX
        name = handle.name + EXPORT

        async def to_volume(target: VolumeHandle) -> None:
            """Copy the captured snapshot or file to the new volume ``target``."""
            if volume.pool:
                await self._activate_snapshot(name, captured.LOST)
                await sources.copy_volume(target, handle, name, volume.size_mb)
            else:
                await sources.from_file(target, path, "qcow2", volume.size_mb)

        async def to_file() -> None:
            """Copy the captured snapshot or file to the raw file ``image``."""
            if volume.pool:
                await self._activate_snapshot(name, captured.LOST)
                await sources.to_file(handle, name, image, "raw", self._scratch)
            else:
                await captured.to_file(self._attempt, path, image, "raw")

        async with self._active() as volume:
            await self._publish(image, to_volume, to_file)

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

    async def _publish(
        self,
        image: Location,
        to_volume: Callable[[VolumeHandle], Awaitable[None]],
        to_file: Callable[[], Awaitable[None]],
    ) -> None:
        """Create a missing ``image`` with the function for its kind, and delete temporary data."""
        system = self._attempt.system
        if not disk_types.is_file(image):
            await images.reclaim(target := VolumeHandle(self._attempt, image))
            if not await allocation.is_published(target):
                await to_volume(target)
            await images.seal(target)
        elif await system.exists(image["path"], image["host"]):
            await system.sync(dirname(image["path"]), image["host"])
        else:
            await system.facet(TREES).make_directory(dirname(image["path"]), image["host"])
            await to_file()
        await self._clean_up()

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
        return await self._activate_snapshot(name, f"{handle.path} has no snapshot {snapshot}")

    async def _activate_snapshot(self, name: str, error: str) -> Lv:
        """Activate and return the snapshot ``name``. Raise ``Failed(error)`` if it is missing."""
        async with self._handle.locked() as (group, listing):
            if name not in listing:
                raise Failed(error)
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
