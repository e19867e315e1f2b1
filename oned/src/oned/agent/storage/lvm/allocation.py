"""Creates volumes atomically and without data of earlier ones, and grows and deletes them.

Unless one command makes a volume complete, it is filled under a temporary name, and then renamed. A
pool is always as large as all its volumes and snapshots together, so it cannot run full.

A host *holds a volume* or pool if a tag says that only it may activate it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress

from oned.agent.errors import AgentError, Failed
from oned.agent.protocol.expectations import IMAGE
from oned.agent.storage import unexpected
from oned.agent.storage.lvm import activation, holding, tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.handle import ASIDE, PARTIAL, Found, VolumeHandle

Write = Callable[[str], Awaitable[None]]
"""Fills the named volume, which reads as zeroes."""


async def is_published(handle: VolumeHandle) -> bool:
    """Return True if the volume exists and belongs to the order's VM or image.

    Any other volume of that name is renamed to ``*.aside-*``. That raises ``Failed`` if the volume
    is in use, or this zone did not create it.
    """
    listing = await handle.read()
    if handle.is_owned(volume := handle.current(listing)):
        return True
    if volume is not None:
        await set_aside(handle, listing)
    return False


async def publish(handle: VolumeHandle, size_mb: int, write: Write | None) -> None:
    """Create the missing volume, fill it with ``write`` if given, and leave it held by this
    host.
    """
    attempt = handle.attempt
    key = f"complete {handle.path}"
    await attempt.say(f"Creating {handle.path}")
    if write is None and handle.pool:
        async with handle.locked() as (group, listing):
            await reserve(handle, group, listing, handle.pool, size_mb)
            await group.create_thin(handle.name, size_mb, handle.pool, handle.new_tags)
        return
    try:
        # An agent whose leader was replaced leaves its finished copy to the next one.
        if not (name := attempt.noted(key)) or name not in await handle.read():
            name = await begin(handle, size_mb, handle.pool)
            await attempt.interruptible(fill(handle, name, write))
            await attempt.note(key, name)
    except Failed:
        with suppress(AgentError):
            await delete(handle)
        raise
    async with handle.locked() as (group, listing):
        await holding.hold(handle, group, listing, listing[name])
        await group.rename(name, handle.name)


async def begin(handle: VolumeHandle, size_mb: int, pool: str) -> str:
    """Create and activate a temporary volume, thin if there is a ``pool``, and return its name.

    Unfinished copies of the volume that no other host holds are deleted first.
    """
    name = f"{handle.name}{PARTIAL}{handle.attempt.unique_name()}"
    async with handle.locked() as (group, listing):
        await remove(handle, group, listing, _abandoned(handle, listing))
        if pool:
            await reserve(handle, group, listing, pool, size_mb)
            await group.create_thin(name, size_mb, pool, handle.new_tags)
        else:
            await group.create(name, size_mb, [*handle.new_tags, tags.HOST + group.host])
        await group.activate(name)
    return name


async def fill(handle: VolumeHandle, name: str, write: Write | None) -> None:
    """Zero the new volume ``name`` if it is thick, then call ``write`` on it, if given."""
    if (volume := (await handle.read())[name]).kind == "thick":
        await handle.attempt.say(f"Zeroing {handle.path}")
        await handle.group.zero(name, 0, volume.size_mb)
    if write:
        await handle.attempt.say(f"Writing {handle.path}")
        await write(name)


async def clone(handle: VolumeHandle, image: VolumeHandle, size_mb: int) -> bool:
    """Create the volume as a thin clone of the thick ``image``, which becomes read-only, and return
    True.

    Return False, and create nothing, if the image is open on this host and has no clone yet. LVM
    refuses that, so the caller must copy the image instead. ``size_mb`` is the space to reserve in
    the pool; the clone has the image's size.
    """
    await handle.attempt.say(f"Cloning {image.path}")
    async with holding.host_lock(image, "copy"), handle.locked() as (group, listing):
        origin = activation.require(image, listing)
        holding.require_available(image, listing, origin)
        # LVM refuses an active origin for the first clone. A VM here may have it as a CD-ROM.
        is_first = not any(volume.origin == origin.name for volume in listing.values())
        if is_in_the_way := origin.is_active and is_first:
            if origin.is_open:
                return False
            await group.deactivate([origin.name])
        if not origin.is_read_only:
            await group.make_read_only(origin.name)
        await reserve(handle, group, listing, handle.pool, max(size_mb, origin.size_mb))
        await group.create_snapshot(handle.name, origin.name, handle.pool, handle.new_tags)
        if is_in_the_way and origin.is_read_only:
            await group.activate(origin.name)
    return True


async def grow(handle: VolumeHandle, volume: Lv, size_mb: int) -> Lv:
    """Grow a volume that is active here if it is smaller, and return its current state."""
    if volume.size_mb >= size_mb:
        return volume
    async with handle.locked() as (group, listing):
        if volume.pool:
            await reserve(handle, group, listing, volume.pool, size_mb - volume.size_mb)
        else:
            await group.retag(handle.name, [f"{tags.ZEROED}{volume.size_mb}"], [])
        await group.extend(handle.name, size_mb)
    return await activation.finish_growth(handle, (await handle.read())[handle.name])


async def reserve(
    handle: VolumeHandle, group: Group, found: Found, pool: str, size_mb: int
) -> None:
    """Create or extend a thin pool to fit ``size_mb`` more, and make this host its holder.

    The caller holds the group's lock.
    """
    if (existing := found.get(pool)) and existing.kind != "pool":
        # lvcreate takes several steps, and a power failure can leave a plain volume.
        if not tags.value(existing, tags.HOST):
            raise Failed(f"{handle.group_name}/{pool} exists, and is no thin pool. Rename it")
        await remove(handle, group, found, [existing])
    if pool not in found:
        await group.create_pool(pool, size_mb, [tags.HOST + group.host])
        return
    await holding.hold(handle, group, found, found[pool])
    size_mb += sum(volume.size_mb for volume in found.values() if volume.pool == pool)
    if found[pool].size_mb < size_mb:
        await group.extend(pool, size_mb)


async def remove(handle: VolumeHandle, group: Group, found: Found, volumes: list[Lv]) -> None:
    """Delete volumes, and drop them from ``found``. Raise ``Failed`` if another host holds one.

    The caller holds the group's lock.
    """
    for volume in volumes:
        if volume.kind != "thick" or volume.is_active or tags.value(volume, tags.HOST):
            await holding.hold(handle, group, found, volume)
        await group.remove(volume.name)
        del found[volume.name]


async def remove_partials(handle: VolumeHandle) -> None:
    """Delete the volume's unfinished copies, except those that another host holds."""
    if _abandoned(handle, await handle.read()):
        async with handle.locked() as (group, listing):
            await remove(handle, group, listing, _abandoned(handle, listing))


async def delete(handle: VolumeHandle, disk: str = IMAGE) -> None:
    """Delete the volume with its snapshots and unfinished copies, and then its pool if that is
    empty.

    A volume of another VM or image stays, and so do unfinished copies and pools that another host
    holds. Snapshots that the zone's database lacks are renamed and kept. ``disk`` is the name under
    which the order lists the known snapshots. Raises ``Failed`` if the volume is in use or has
    clones.
    """

    def doomed(found: Found) -> list[Lv]:
        """Return the volumes to delete.

        These are the unfinished copies that no other host holds and, if the order's VM or image
        owns the volume, the volume itself with its snapshots and any pending replacement.
        """
        own = handle.family(found) if handle.is_owned(handle.current(found)) else []
        return [*_abandoned(handle, found), *own]

    listing = await handle.read()
    if handle.is_owned(handle.current(listing)):
        await holding.require_unused(handle, listing)
    pools = {handle.pool, *(volume.pool for volume in doomed(listing))} & listing.keys()
    if not (pools or doomed(listing)):
        return
    async with handle.locked() as (group, listing):
        _require_no_clones(handle, listing, doomed(listing))
        if handle.is_owned(handle.current(listing)):
            await _keep_unexpected(handle, group, listing, disk)
        await remove(handle, group, listing, doomed(listing))
        for pool in (listing[name] for name in sorted(pools & listing.keys())):
            if any(volume.pool == pool.name for volume in listing.values()):
                await holding.release(handle, group, listing, [pool])
            elif pool.kind == "pool" and not holding.is_elsewhere(handle, listing, pool):
                await remove(handle, group, listing, [pool])


async def set_aside(handle: VolumeHandle, found: Found) -> None:
    """Deactivate a volume and its snapshots, and rename them to ``*.aside-*``.

    Raises ``Failed`` if it is in use, or if this zone did not create it, since another cloud may
    need it.
    """
    if not tags.value(activation.require(handle, found), tags.zone(handle.attempt)):
        raise Failed(
            f"{handle.path} exists, and this zone did not create it. Give the zone a volume group"
            f" of its own, or run: lvrename {handle.path} NEW_NAME"
        )
    await holding.require_unused(handle, found)
    suffix = f"{ASIDE}{handle.attempt.unique_name()}"
    await handle.attempt.say(f"{handle.path} is left over: renaming it to {handle.name}{suffix}")
    async with handle.locked() as (group, fresh):
        for volume in handle.family(fresh):
            holding.require_available(handle, fresh, volume)
            if not holding.is_held(handle, fresh, volume):
                await holding.discard(handle, fresh, holding.unit(fresh, volume))
        await holding.release(handle, group, fresh, handle.family(fresh))
        for volume in handle.family(fresh):
            await group.rename(volume.name, volume.name + suffix)


async def _keep_unexpected(handle: VolumeHandle, group: Group, listing: Found, disk: str) -> None:
    """Rename the snapshots of ``disk`` that the zone's database lacks to ``*.aside-*``, so that
    they are not deleted.

    This adds a warning for each, and updates ``listing``. The caller holds the group's lock.
    """
    attempt = handle.attempt
    for number in unexpected.snapshots(attempt, disk, map(str, handle.snapshots(listing))):
        name = handle.snapshot(int(number))
        aside = f"{name}{ASIDE}{attempt.order['id']}"
        await holding.hold(handle, group, listing, listing[name])
        await unexpected.report(attempt, [aside], handle.group_name)
        await group.rename(name, aside)
        listing[aside] = listing.pop(name)._replace(name=aside)


def _abandoned(handle: VolumeHandle, listing: Found) -> list[Lv]:
    """Return the unfinished copies, except those that another host may still be writing."""
    return [
        copy for copy in handle.partials(listing) if not holding.is_elsewhere(handle, listing, copy)
    ]


def _require_no_clones(handle: VolumeHandle, listing: Found, volumes: list[Lv]) -> None:
    """Raise ``Failed`` if a thick one of these volumes has thin clones.

    LVM would remove them together with it.
    """
    origins = {volume.name for volume in volumes if volume.kind == "thick"}
    if clones := sorted(volume.name for volume in listing.values() if volume.origin in origins):
        raise Failed(
            f"{handle.path} still has the clone {clones[0]}. If no VM needs that, run:"
            f" lvremove {handle.group_name}/{clones[0]}"
        )
