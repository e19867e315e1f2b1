"""A disk that is a logical volume. libvirt opens it through a link in the VM's directory.

Two hosts can have a thick (ordinary) volume open during a live migration, but never a thin pool. So
for a thin volume, the target gives QEMU a placeholder device, the stand-in, and connects it once
the source has closed the pool.

To *take a volume over* is to tag it with this host and placement, which locks out other hosts. A
*stored VM* is stopped or undeployed.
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
        self._group = self._handle.group
        self._name = self._handle.name
        self._link = f"{machine['directory']}/{disk['name']}"
        self._is_stored = machine.get("is_stored", False)
        # A stored VM without files has no directory.
        self._scratch = f"{machine['directory']}.{disk['name']}" if self._is_stored else self._link

    async def create(self) -> None:
        """Create the volume, empty or from its image; then take it over, activate it and link it.

        Nothing is created if the VM has the volume already, or uses the image in place. Another
        owner's volume of that name is first renamed to ``*.aside-*``. If that volume is in use, or
        this zone did not create it, ``Failed`` is raised instead.
        """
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
        """Return the disk's ``Content``, or raise ``Failed`` if this placement may not change it.

        ``guest`` is the running guest that has the disk open, if any.
        """
        self._require(await self._handle.read())
        return LvmContent(self._handle, guest, self._scratch, stays=not self._is_stored)

    async def verify(self) -> None:
        """Raise ``Failed`` if changing this disk would change another disk's or image's data."""
        self._handle.require_no_other_owner(self._require(await self._handle.recent()))

    async def set_aside(self) -> None:
        """Free the disk's name, if an earlier disk with this ID has left a volume there.

        The old volume and its snapshots are deleted if this VM has used it since the zone's last
        restore, and otherwise renamed to ``*.aside-*``. Raises ``Failed`` if it is in use, or this
        zone did not create it. An image that is used in place is left alone.
        """
        handle = self._handle
        if self._is_link or not (volume := handle.current(listing := await handle.read())):
            return
        if handle.is_known(volume):
            await allocation.delete(handle)
        else:
            await allocation.set_aside(handle, listing)

    async def save(self, image: Location) -> None:
        """Copy the disk back over the file of its persistent image."""
        await (await self.open(None)).save(image, self._disk.get("source_format", "raw"))

    async def delete(self) -> None:
        """Delete the volume with its snapshots and its link, and its pool if that is then empty.

        Snapshots that the zone's database lacks are renamed and kept. Another owner's volume stays.
        For an image that is used in place, this only calls ``deactivate``.
        """
        if not self._is_link:
            await allocation.delete(self._handle, self._disk["name"])
            await disks.remove_partial(self._attempt.system, disks.local(self._scratch))
            await self._unlink()
        else:
            await self.deactivate()

    async def track(self, device: str) -> Tracked:
        """Activate and open the disk for a backup. ``device`` is its name in the domain, or ""."""
        listing = await self._handle.read()
        self._require(listing)
        if not device:
            listing = await holding.require_unused(self._handle, listing)
        await activation.activate(self._handle, listing)
        return backups.track(self._handle, self._machine["uuid"], device)

    async def replace(self) -> backups.LvmReplacement:
        """Activate the disk, which no guest may have open, and open it for a restore."""
        return backups.LvmReplacement(self._handle, await self._activate(is_open=False))

    async def prepare_arrival(self) -> None:
        """Check before a migration that this host sees the entire group and the VM's volume."""
        await self._handle.require_whole()
        self._require(await self._handle.read())

    async def expect_guest(self) -> None:
        """Link the disk for an incoming live migration: to the activated volume, or a stand-in.

        Raises ``Failed`` if a replacement or growth of the volume is unfinished.
        """
        handle = self._handle
        listing = await self._handle.read()
        volume = self._require(listing)
        if self._is_shared(volume):
            await self._share()
            return
        if volume.name != handle.name or tags.value(volume, tags.ZEROED):
            raise Failed(f"A change of {handle.path} is unfinished. Migrate the VM without --live")
        if await self._group.has_stand_in(self._name):
            await self._group.remove_stand_in(self._name)
        if not holding.is_held(handle, listing, volume):
            await holding.discard(handle, listing, holding.unit(listing, volume))
        await self._attempt.check()
        if volume.pool:
            await self._group.create_stand_in(self._name, volume.size_mb, self._link)
        else:
            await self._group.activate(self._name)
            await self._group.link(self._name, self._link)

    async def moves_while_paused(self) -> bool:
        """Return True for a thin volume, whose guest stays paused until the pool changes hosts.

        Raises ``Failed`` if a live migration is impossible, as for a thin volume without 512-byte
        sectors.
        """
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
        """Take the volume over, activate it, and link it into the VM's directory.

        ``is_open`` means that the guest already runs on this host. A CD-ROM's thick image is not
        taken over. For a stored VM, this only checks that the volume exists and is the VM's.
        """
        if self._is_stored:
            self._require(await self._handle.read())
        else:
            await self._activate(is_open=is_open)

    async def deactivate(self) -> None:
        """Deactivate and unlink the volume, unless the VM is stored or was placed here again.

        A volume that another VM uses is only unlinked.
        """
        if self._is_stored:  # The VM may have resumed on this very host.
            return
        handle = self._handle
        listing = await self._group.volumes()
        if (volume := handle.current(listing)) and self._is_shared(volume):
            await self._unshare()
            return
        if volume is None or not self._is_anothers(volume):
            await activation.deactivate(handle, listing)
        if not (
            volume and handle.is_outdated(listing) and holding.is_held(handle, listing, volume)
        ):
            await self._unlink()

    async def evict(self) -> None:
        """Remove the tags that reserve the volume for another host, which was fenced, so that this
        host can activate it.

        Another VM's volume is left alone.
        """
        await holding.evict(self._handle, self._is_anothers)

    async def adopt(self) -> None:
        """Tag a volume that OpenNebula created with its owner, and take it over unless the VM is
        stored.

        This also turns off its activation at boot, renames its snapshots, and deletes those of
        backups. A CD-ROM's thick image is only checked.
        """
        is_shared = self._is_link and bool(self._disk.get("is_cdrom"))
        await adoption.disk(self._handle, self._machine, self._link, is_shared=is_shared)

    async def _activate(self, *, is_open: bool) -> Lv:
        """Take the volume over, activate it, connect its link or stand-in, and return it.

        A CD-ROM's thick image is only activated and linked. For any other volume, raises ``Failed``
        if it is read-only, or if it is in use although the guest does not run here (``is_open`` is
        False).
        """
        handle = self._handle
        listing = await self._handle.read()
        volume = self._require(listing)
        if self._is_shared(volume):
            await self._share()
            return volume
        if volume.is_read_only:
            raise Failed(f"{handle.path} is read-only, so it cannot be persistent. Clone the image")
        if not is_open:
            listing = await holding.require_unused(handle, listing)
        elif volume.is_open and not volume.pool and not holding.is_held(handle, listing, volume):
            async with handle.locked() as (group, fresh):  # The guest has migrated here.
                former = tags.named(fresh[self._name], tags.HOST)
                await group.retag(self._name, [own := tags.HOST + group.host], {*former} - {own})
            listing = await handle.read()
        volume = await activation.activate(handle, listing)
        if await self._group.has_stand_in(self._name):
            await self._group.connect_stand_in(self._name, volume.size_mb)
        else:
            await self._group.link(self._name, self._link)
        return volume

    async def _clone(self, image: VolumeHandle) -> None:
        """Create the volume as a thin clone of an image if wanted and possible, else as a copy."""
        handle = self._handle
        size_mb = self._disk["size_mb"]
        origin = activation.require(image, await image.read())
        is_origin = self._disk.get("kind") == "thin" and origin.kind == "thick"
        if not (is_origin and await allocation.clone(handle, image, size_mb)):
            await sources.from_image(handle, image, size_mb)

    def _require(self, listing: Found) -> Lv:
        """Return the disk's volume. Raise ``Failed`` if it is missing or another VM's."""
        volume = activation.require(self._handle, listing)
        if not (self._is_link or self._handle.is_owned(volume)):
            raise Failed(f"{self._handle.path} is missing or belongs to another VM")
        return volume

    def _is_anothers(self, volume: Lv) -> bool:
        """Return True if the volume does not belong to this VM.

        An image that is used in place passes from VM to VM. For such an image, return True only if
        another VM was the last to take it over.
        """
        if not self._is_link:
            return not self._handle.is_owned(volume)
        return tags.value(volume, tags.EPOCH).partition("/")[0] not in (
            "",
            self._attempt.order["subject"],
        )

    def _is_shared(self, volume: Lv) -> bool:
        """Return True for a CD-ROM's thick image, which is active on every host that uses it."""
        return self._is_link and bool(self._disk.get("is_cdrom")) and volume.kind == "thick"

    async def _share(self) -> None:
        """Link and activate a CD-ROM's image, without locking out other hosts."""
        async with holding.host_lock(self._handle, "link"):
            await self._group.link(self._name, self._link)
            await self._group.activate(self._name)

    async def _unshare(self) -> None:
        """Unlink a CD-ROM's image, and deactivate it unless something else here uses it."""
        async with holding.host_lock(self._handle, "link"):
            await self._unlink()
            if not await self._group.is_linked(self._name, dirname(self._machine["directory"])):
                with suppress(Failed):  # It is being copied, or a VM of another datastore has it.
                    await self._group.deactivate([self._name])

    async def _unlink(self) -> None:
        """Delete the disk's link from the VM's directory, if that belongs to this VM."""
        if await directories.is_owned(self._attempt, self._machine["directory"]):
            await self._attempt.check()
            await self._attempt.system.remove(self._link)
