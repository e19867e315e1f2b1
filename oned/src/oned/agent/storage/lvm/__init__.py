"""The storage backend for LVM: disks are logical volumes of a group that all hosts share.

A *thin volume* is in a thin pool, and a *thick volume* is not. Hosts coordinate through LVM tags.
These name the *volume owner* (its VM or image), the *volume holder* (the only host that may
activate it for writing), and the epoch of its VM's placement. Changing a group's metadata needs the
*group's lock*, which the leader grants. A *stand-in* is a placeholder device for a thin volume
during a live migration.

Begin reading at ``handle`` and ``holding``. ``activation`` and ``allocation`` build on them, and
``volume``, ``content`` and ``images`` on those. ``facet`` is the interface to LVM, and ``linux``
implements it.

In a function's parameters, ``handle`` names the volume, and ``found`` or ``listing`` has all
volumes of its group by name.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import ClassVar
from zlib import crc32

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.protocol import Disk, Location, Machine, Measure, Result, Work
from oned.agent.protocol.checks import Stamp
from oned.agent.protocol.disk_types.lvm import vm_of_volume
from oned.agent.storage.files.local import LocalStore
from oned.agent.storage.interface import ORPHANS_MAX, Backend, Store
from oned.agent.storage.lvm import activation, adoption, allocation, diagnosis, health, images
from oned.agent.storage.lvm.content import LvmContent
from oned.agent.storage.lvm.facet import LVM
from oned.agent.storage.lvm.handle import ASIDE, VolumeHandle
from oned.agent.storage.lvm.volume import LvmVolume


class LvmBackend(Backend):
    stores: ClassVar[Mapping[str, Callable[[Attempt, Machine], Store]]] = {
        "lvm": LocalStore,
        "fs_lvm_ssh": LocalStore,
    }

    import_image = staticmethod(images.import_file)
    create_image = staticmethod(images.create)
    remove_image = staticmethod(images.remove)
    restore_image = staticmethod(images.restore)

    def volume(self, attempt: Attempt, machine: Machine, disk: Disk) -> LvmVolume:
        return LvmVolume(attempt, machine, disk)

    async def measure(self, mounts: Mounts, query: Measure) -> Result:
        """Return a result with a volume group's ``space``, and any warnings about its health as
        ``message``.

        If the query lists the known VMs, the result also has up to ``ORPHANS_MAX`` ``orphans``: the
        disks of other VMs, and volumes that were renamed to ``*.aside-*``. If this host lacks the
        group, measure the query's ``fallback`` directory, or raise ``Failed`` if there is none.
        """
        name = query["directory"]
        group = mounts.system.facet(LVM)(name)
        if (space := await group.space()) is None:
            if fallback := query.get("fallback"):
                return Result(outcome="done", space=await mounts.space(str(fallback)))
            raise Failed(
                f"This host has no volume group {name}. If another host has it, 'onehost check'"
                f" says why. Otherwise run on one: vgcreate --metadatasize 128m {name} DEVICE"
            )
        result = Result(outcome="done", space=space)
        if trouble := ". ".join(health.findings(name, await group.health())):
            result["message"] = trouble
        if "vms" in query:
            names = await group.volumes()
            known = {"", *map(str, query["vms"])}
            unknown = (it for it in names if ASIDE in it or vm_of_volume(it) not in known)
            result["orphans"] = sorted(unknown)[:ORPHANS_MAX]
        return result

    async def diagnose(self, mounts: Mounts, place: Measure) -> list[str]:
        """Return this host's problems with a volume group.

        Raise ``Failed`` if it cannot run LVM.
        """
        inspector = mounts.system.facet(diagnosis.LVM_FACTS)
        group = place["directory"]
        await inspector.require_tools()
        if (facts := await inspector.facts(group)) is None:
            reason = await diagnosis.absence(inspector, group, is_optional="fallback" in place)
            return [reason] if reason else []
        return list(diagnosis.findings(group, facts, is_optional=False))

    async def stamp(self, mounts: Mounts, place: Measure) -> Stamp | None:
        """Return a checksum of the group's UUID, to tell if hosts share it; None if it is
        absent.
        """
        uuid = await mounts.system.facet(diagnosis.LVM_FACTS).uuid(place["directory"])
        return Stamp(number=crc32(uuid.encode()) + 1, is_mounted=True) if uuid else None

    async def adopt_image(self, attempt: Attempt, work: Work) -> None:
        """Tag the volume of an image that OpenNebula created with its owner."""
        await adoption.image(VolumeHandle(attempt, work["image"]))

    async def open_image(self, attempt: Attempt, image: Location, disk_format: str) -> LvmContent:  # noqa: ARG002
        """Return the object through which the data and snapshots of an image that no VM uses are
        changed.

        Raises ``Failed`` if the volume is missing, or another image or VM of this zone owns it.
        """
        handle = VolumeHandle(attempt, image)
        handle.require_no_other_owner(activation.require(handle, await handle.read()))
        return LvmContent(handle, None, f"{attempt.system.home}/{handle.name}", stays=False)

    @asynccontextmanager
    async def reading(self, attempt: Attempt, image: Location) -> AsyncIterator[None]:
        """Make an image readable on this host during the block, for ``export_image``."""
        async with activation.reading(VolumeHandle(attempt, image)):
            yield

    async def release_image(self, attempt: Attempt, image: Location) -> None:
        """Deactivate an image that an interrupted order has left held by this host."""
        await images.release(VolumeHandle(attempt, image))

    async def abandon_image(self, attempt: Attempt, image: Location) -> None:
        """Delete the unfinished copies of an export to this image, even those of a fenced host."""
        await images.reclaim(handle := VolumeHandle(attempt, image))
        await allocation.remove_partials(handle)
        await images.release(handle)

    async def export_image(self, attempt: Attempt, image: Location, path: str) -> None:
        """Copy an active image to a new raw file."""
        handle = VolumeHandle(attempt, image)
        await handle.group.read(handle.name, path, "raw")


BACKEND = LvmBackend()
