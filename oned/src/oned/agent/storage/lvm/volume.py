"""A disk that is a logical volume. libvirt opens it through a link in the VM's directory.

Two hosts can have a thick volume open during a live migration, but never a thin pool. So the target
gives QEMU a stand-in for a thin volume, and connects it once the source has closed the pool.
"""

from __future__ import annotations

from contextlib import suppress
from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Location, Machine, disk_types
from oned.agent.storage import directories, disks
from oned.agent.storage.guest import Guest
from oned.agent.storage.interface import Tracked, Volume
from oned.agent.storage.lvm import activation, adoption, allocation, backups, holding, sources, tags
from oned.agent.storage.lvm.content import LvmContent
from oned.agent.storage.lvm.facet import Lv
from oned.agent.storage.lvm.handle import Found, VolumeHandle

_STAND_IN_SECTOR_BYTES = 512


class LvmVolume(Volume):
    def __init__(self, attempt: Attempt, machine: Machine, disk: Disk) -> None:
        self._attempt = attempt
        self._machine = machine
        self._disk = disk
        self._is_link = disk.get("kind") == "link"
        location = disk["volume"]
        if self._is_link and (image := disk["source"]) and image["path"] == location["path"]:
            location = image  # with its owner
        self._handle = VolumeHandle(attempt, location, machine["epoch"])
        self._group, self._name = self._handle.group, self._handle.name
        self._link = f"{machine['directory']}/{disk['name']}"
        self._is_stored = machine.get("is_stored", False)
        # A stored VM without files has no directory.
        self._scratch = f"{machine['directory']}.{disk['name']}" if self._is_stored else self._link

    async def create(self) -> None:
        handle = self._handle
        disk = self._disk
        if not (self._is_link or await allocation.is_published(handle)):
            if not disk["source"] or disk_types.is_file(disk["source"]):
                await sources.staged(handle, disk, self._scratch)
            else:
                await self._clone(VolumeHandle(self._attempt, disk["source"]))
        volume = await self._activate(is_open=False)
        if volume.origin and not self._is_link:  # A clone begins with the size of its image.
            await allocation.grow(handle, volume, disk["size_mb"])

    async def open(self, guest: Guest | None) -> LvmContent:
        self._require(await self._handle.read())
        return LvmContent(self._handle, guest, self._scratch, stays=not self._is_stored)

    async def verify(self) -> None:
        self._handle.require_no_other_owner(self._require(await self._handle.recent()))

    async def set_aside(self) -> None:
        handle = self._handle
        if self._is_link or not (volume := handle.current(found := await handle.read())):
            return
        if handle.is_known(volume):
            await allocation.delete(handle)
        else:
            await allocation.set_aside(handle, found)

    async def save(self, image: Location) -> None:
        await (await self.open(None)).save(image, self._disk.get("source_format", "raw"))

    async def delete(self) -> None:
        if not self._is_link:
            await allocation.delete(self._handle, self._disk["name"])
            await disks.remove_partial(self._attempt.system, disks.local(self._scratch))
            await self._unlink()
        else:
            await self.deactivate()

    async def track(self, device: str) -> Tracked:
        found = await self._handle.read()
        self._require(found)
        if not device:
            found = await holding.require_unused(self._handle, found)
        await activation.activate(self._handle, found)
        return backups.track(self._handle, self._machine["uuid"], device)

    async def replace(self) -> backups.LvmReplacement:
        return backups.LvmReplacement(self._handle, await self._activate(is_open=False))

    async def prepare_arrival(self) -> None:
        await self._handle.require_whole()
        self._require(await self._handle.read())

    async def expect_guest(self) -> None:
        handle = self._handle
        found = await self._handle.read()
        volume = self._require(found)
        if self._is_shared(volume):
            await self._share()
            return
        if volume.name != handle.name or tags.value(volume, tags.ZEROED):
            raise Failed(f"A change of {handle.path} is unfinished. Migrate the VM without --live")
        if await self._group.has_stand_in(self._name):
            await self._group.remove_stand_in(self._name)
        if not holding.is_held(handle, found, volume):
            await holding.discard(handle, found, holding.unit(found, volume))
        await self._attempt.check()
        if volume.pool:
            await self._group.create_stand_in(self._name, volume.size_mb, self._link)
        else:
            await self._group.activate(self._name)
            await self._group.link(self._name, self._link)

    async def moves_while_paused(self) -> bool:
        await self._handle.require_whole()  # or the paused guest's pool could not be released
        volume = self._require(await self._handle.read())
        if volume.pool and volume.is_active:
            # QEMU aligns its requests to the sectors that a device had when it was opened.
            if (size := await self._group.sector_bytes(volume.name)) != _STAND_IN_SECTOR_BYTES:
                raise Failed(
                    f"{self._handle.path} is thin, and on a disk with sectors of {size} bytes."
                    " Migrate the VM without --live"
                )
        return bool(volume.pool)

    async def activate(self, *, is_open: bool) -> None:
        if self._is_stored:
            self._require(await self._handle.read())
        else:
            await self._activate(is_open=is_open)

    async def deactivate(self) -> None:
        if self._is_stored:  # The VM may have resumed on this very host.
            return
        handle = self._handle
        found = await self._group.volumes()
        if (volume := handle.current(found)) and self._is_shared(volume):
            await self._unshare()
            return
        if volume is None or not self._is_anothers(volume):
            await activation.deactivate(handle, found)
        if not (volume and handle.is_outdated(found) and holding.is_held(handle, found, volume)):
            await self._unlink()

    async def evict(self) -> None:
        await holding.evict(self._handle, self._is_anothers)

    async def adopt(self) -> None:
        is_shared = self._is_link and bool(self._disk.get("is_cdrom"))
        await adoption.disk(self._handle, self._machine, self._link, is_shared=is_shared)

    async def _activate(self, *, is_open: bool) -> Lv:
        handle = self._handle
        found = await self._handle.read()
        volume = self._require(found)
        if self._is_shared(volume):
            await self._share()
            return volume
        if volume.is_read_only:
            raise Failed(f"{handle.path} is read-only, so it cannot be persistent. Clone the image")
        if not is_open:
            found = await holding.require_unused(handle, found)
        elif volume.is_open and not volume.pool and not holding.is_held(handle, found, volume):
            async with handle.locked() as (group, fresh):  # The guest has brought it along.
                former = tags.named(fresh[self._name], tags.HOST)
                await group.retag(self._name, [own := tags.HOST + group.host], {*former} - {own})
            found = await handle.read()
        volume = await activation.activate(handle, found)
        if await self._group.has_stand_in(self._name):
            await self._group.connect_stand_in(self._name, volume.size_mb)
        else:
            await self._group.link(self._name, self._link)
        return volume

    async def _clone(self, image: VolumeHandle) -> None:
        handle = self._handle
        size_mb = self._disk["size_mb"]
        origin = activation.require(image, await image.read())
        is_origin = self._disk.get("kind") == "thin" and origin.kind == "thick"
        if not (is_origin and await allocation.clone(handle, image, size_mb)):
            await sources.from_image(handle, image, size_mb)

    def _require(self, found: Found) -> Lv:
        volume = activation.require(self._handle, found)
        if not (self._is_link or self._handle.is_owned(volume)):
            raise Failed(f"{self._handle.path} is missing or belongs to another VM")
        return volume

    def _is_anothers(self, volume: Lv) -> bool:
        """A persistent image passes from VM to VM."""
        if not self._is_link:
            return not self._handle.is_owned(volume)
        return tags.value(volume, tags.EPOCH).partition("/")[0] not in (
            "",
            self._attempt.order["subject"],
        )

    def _is_shared(self, volume: Lv) -> bool:
        """A CD-ROM's image is active on every host that has a VM with it."""
        return self._is_link and bool(self._disk.get("is_cdrom")) and volume.kind == "thick"

    async def _share(self) -> None:
        async with holding.host_lock(self._handle, "link"):
            await self._group.link(self._name, self._link)
            await self._group.activate(self._name)

    async def _unshare(self) -> None:
        async with holding.host_lock(self._handle, "link"):
            await self._unlink()
            if not await self._group.is_linked(self._name, dirname(self._machine["directory"])):
                with suppress(Failed):  # It is being copied, or a VM of another datastore has it.
                    await self._group.deactivate([self._name])

    async def _unlink(self) -> None:
        if await directories.is_owned(self._attempt, self._machine["directory"]):
            await self._attempt.check()
            await self._attempt.system.remove(self._link)
