"""Creates and deletes images in a volume group: read-only volumes, or thin ones if persistent.

``work`` has the same arguments as for image files, plus the logical volume as ``volume``. The file
at ``path`` is only for staging.
"""

from __future__ import annotations

from typing import cast

from oned.agent.errors import Failed, Superseded
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS
from oned.agent.protocol import Import, Remove, Result, Work
from oned.agent.storage import disks
from oned.agent.storage.files import images
from oned.agent.storage.interface import Fetch
from oned.agent.storage.lvm import activation, allocation, holding, sources, tags
from oned.agent.storage.lvm.handle import VolumeHandle


async def import_file(attempt: Attempt, work: Work) -> Result:
    """Create an image's volume from a user's file or URL, and report its format and size."""
    image = VolumeHandle(attempt, work["volume"])
    path = work["path"]
    try:
        if not await allocation.is_published(image):
            if not attempt.noted("image"):  # Without it, a staged file's format is unknown.
                await attempt.system.remove(path)
            staged = await images.import_file(attempt, cast("Import", work))
            await sources.from_file(image, path, staged["format"], max(staged["size_mb"], 1))
    except (Failed, Superseded):
        await attempt.system.remove(path)
        raise
    await images.remove(attempt, Remove(action="remove", path=path))
    return await seal(image)


async def create(attempt: Attempt, work: Work) -> Result:
    """Create an empty image or a copy, unless it exists, and report its format and size."""
    image = VolumeHandle(attempt, work["volume"])
    disk = work["disk"]
    if not await allocation.is_published(image):
        if disk["source"]:
            await sources.from_image(image, VolumeHandle(attempt, disk["source"]), disk["size_mb"])
        else:
            await sources.staged(image, disk, work["path"])
    elif disk["source"]:
        async with activation.reading(VolumeHandle(attempt, disk["source"])):
            pass  # An interrupted attempt may have left it active.
    return await seal(image)


async def restore(attempt: Attempt, work: Work, fetch: Fetch) -> None:
    """Create an image's volume from the backup that ``fetch`` downloads, unless it exists."""
    image = VolumeHandle(attempt, work["volume"])
    chain = list[str]()

    async def write(name: str) -> None:
        """Write the backup to the volume ``name``, fetching it first if needed."""
        await overwrite(image, name, chain or (await fetch()).chain)

    if not await allocation.is_published(image):
        # An earlier attempt that knew the size may have left a finished copy.
        if (size_mb := attempt.noted("volume_mb")) is None:
            chain, size_mb = await attempt.interruptible(fetch())
            await attempt.note("volume_mb", size_mb)
        await allocation.publish(image, size_mb, write)
    await seal(image)


async def overwrite(handle: VolumeHandle, name: str, chain: list[str]) -> None:
    """Write the qcow2 files in ``chain``, a full backup and its increments, over the active
    volume ``name``.
    """
    attempt = handle.attempt
    device = handle.group.device(name)
    await attempt.system.facet(BACKUPS).overwrite(chain, disks.local(device), "raw", attempt.lock)


async def remove(attempt: Attempt, work: Work) -> Result:
    """Delete an image's volume with its snapshots, its pool if that is then empty, and its staging
    file.

    If the image was being cloned from ``work["original"]``, this host also stops holding that.
    Another owner's volume stays, and so do snapshots that the zone's database lacks. Raises
    ``Failed`` if the volume is in use or has clones, or if another host holds an unfinished copy.
    """
    image = VolumeHandle(attempt, work["volume"])
    if original := work.get("original"):
        await release(VolumeHandle(attempt, original))
    await allocation.delete(image)
    for left in image.partials(listing := await image.read()):
        host = tags.value(holding.unit(listing, left), tags.HOST)
        raise Failed(
            f"{image.path} has an unfinished copy, which is active on {host}. Run there:"
            f" sudo lvremove {image.group_name}/{left.pool or left.name}"
        )
    return await images.remove(attempt, Remove(action="remove", path=work["path"]))


async def release(image: VolumeHandle) -> None:
    """Deactivate an image and stop holding it, if this host holds it.

    A cancelled order cannot get the group's lock, so it leaves this to the next one.
    """
    if activation.holds_any(image, await image.read()):
        async with holding.host_lock(image, "copy"):
            await activation.deactivate(image)


async def reclaim(image: VolumeHandle) -> None:
    """End any other host's hold on ``image``, the target of a disk's export, and on its unfinished
    copies.

    That is safe, because only a host that was fenced during the export can still hold them. A
    volume of that name that belongs to another image is left alone.
    """
    await holding.evict(image, lambda volume: not image.is_owned(volume))


async def seal(image: VolumeHandle) -> Result:
    """Deactivate a new image, make it read-only unless it is thin, and report its size.

    All hosts may read a read-only image concurrently.
    """
    listing = await image.read()
    volume = activation.require(image, listing)
    await activation.deactivate(image, listing)
    if volume.kind == "thick" and not volume.is_read_only:
        async with image.locked() as (group, _):
            await group.make_read_only(image.name)
    return {"outcome": "done", "format": "raw", "size_mb": volume.size_mb}
