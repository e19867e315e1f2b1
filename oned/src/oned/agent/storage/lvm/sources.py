"""Creates the logical volume that ``handle`` names from a source, and copies volumes to files."""

from __future__ import annotations

from functools import partial
from posixpath import dirname

from oned.agent.protocol import Disk, Location
from oned.agent.storage import disks
from oned.agent.storage.lvm import activation, allocation
from oned.agent.storage.lvm.handle import VolumeHandle


async def copy_volume(handle: VolumeHandle, source: VolumeHandle, name: str, size_mb: int) -> None:
    """Create the missing volume as a copy of the active volume ``name`` in ``source``'s group."""
    await allocation.publish(
        handle, size_mb, partial(_write, handle, source.group.device(name), "raw")
    )


async def from_image(handle: VolumeHandle, image: VolumeHandle, size_mb: int) -> None:
    """Create the missing volume as an independent copy of an image."""
    async with activation.reading(image) as volume:
        await copy_volume(handle, image, image.name, max(size_mb, volume.size_mb))


async def from_file(handle: VolumeHandle, path: str, disk_format: str, size_mb: int) -> None:
    """Create the missing volume with the content of a local disk file."""
    await allocation.publish(handle, size_mb, partial(_write, handle, path, disk_format))


async def staged(handle: VolumeHandle, disk: Disk, scratch: str) -> None:
    """Create the missing volume: from an image file, with a new file system, or empty.

    The content is staged in a temporary local file, whose name begins with ``scratch``.
    """
    system = handle.attempt.system
    lock = handle.attempt.lock
    source = disk["source"]
    path = f"{scratch}.part-staged"
    disk_format = disk.get("source_format", "raw")

    async def write(name: str) -> None:
        """Fetch or format the staging file, and copy it to the volume ``name``."""
        await system.make_directory(dirname(scratch))
        await system.remove(path)
        if source:
            await handle.attempt.say(f"Copying {disks.display(source)}")
            await system.copy(source, disks.local(path), lock)
        else:
            await system.create_disk(path, "raw", disk["size_mb"], disk["filesystem"], lock)
        await _write(handle, path, disk_format, name)

    try:
        is_empty = not (source or disk["filesystem"])
        await allocation.publish(handle, disk["size_mb"], None if is_empty else write)
    finally:
        await disks.remove_partial(system, disks.local(scratch))


async def to_file(
    handle: VolumeHandle, name: str, target: Location, disk_format: str, scratch: str
) -> None:
    """Copy the active volume ``name`` atomically to a file, which may be on a storage host.

    The content is staged in a temporary local file, whose name begins with ``scratch``.
    """
    attempt = handle.attempt
    system = handle.attempt.system
    path = f"{scratch}.part-staged"

    async def write(temporary: str) -> None:
        """Copy the volume to the staging file, and that to ``temporary`` on the target's host."""
        await attempt.say(f"Copying {handle.path} to {disks.display(target)}")
        await system.make_directory(dirname(scratch))
        await system.remove(path)
        await handle.group.read(name, path, disk_format)
        copy = Location(host=target["host"], path=temporary)
        await system.copy(disks.local(path), copy, attempt.lock)

    try:
        await disks.publish(attempt, target, write)
    finally:
        await disks.remove_partial(system, disks.local(scratch))


async def _write(handle: VolumeHandle, path: str, disk_format: str, name: str) -> None:
    """Copy a file or device to the volume ``name``, which must already read as zeros."""
    await handle.group.write(name, path, disk_format, is_zero=True)
