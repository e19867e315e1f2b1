"""Orders about images in a volume group: thick and read-only, or thin if they are persistent.

They are the orders for files, with the logical volume as ``volume``. The file is only for staging.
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
    image = VolumeHandle(attempt, work["volume"])
    chain = list[str]()

    async def write(name: str) -> None:
        await overwrite(image, name, chain or (await fetch()).chain)

    if not await allocation.is_published(image):
        # An earlier attempt that knew the size may have left a finished copy.
        if (size_mb := attempt.noted("volume_mb")) is None:
            chain, size_mb = await attempt.interruptible(fetch())
            await attempt.note("volume_mb", size_mb)
        await allocation.publish(image, size_mb, write)
    await seal(image)


async def overwrite(handle: VolumeHandle, name: str, chain: list[str]) -> None:
    """Write a chain of backups to an active volume."""
    attempt = handle.attempt
    device = handle.group.device(name)
    await attempt.system.facet(BACKUPS).overwrite(chain, disks.local(device), "raw", attempt.lock)


async def remove(attempt: Attempt, work: Work) -> Result:
    image = VolumeHandle(attempt, work["volume"])
    if original := work.get("original"):
        await release(VolumeHandle(attempt, original))
    await allocation.delete(image)
    for left in image.partials(found := await image.read()):
        host = tags.value(holding.unit(found, left), tags.HOST)
        raise Failed(
            f"{image.path} has an unfinished copy, which is active on {host}. Run there:"
            f" sudo lvremove {image.group_name}/{left.pool or left.name}"
        )
    return await images.remove(attempt, Remove(action="remove", path=work["path"]))


async def release(image: VolumeHandle) -> None:
    """A cancelled order cannot get the group's lock, so it leaves this to the next one."""
    if activation.holds_any(image, await image.read()):
        async with holding.host_lock(image, "copy"):
            await activation.deactivate(image)


async def reclaim(image: VolumeHandle) -> None:
    """Take the target of a VM's export. Another host can have it only if that was fenced since."""
    await holding.evict(image, lambda it: not image.is_owned(it))


async def seal(image: VolumeHandle) -> Result:
    """Give up a new image. A thick one never changes again, so all hosts may read it at once."""
    found = await image.read()
    volume = activation.require(image, found)
    await activation.deactivate(image, found)
    if volume.kind == "thick" and not volume.is_read_only:
        async with image.locked() as (group, _):
            await group.make_read_only(image.name)
    return {"outcome": "done", "format": "raw", "size_mb": volume.size_mb}
