"""Creates and deletes volumes. A volume is complete or absent, and holds no earlier data.

Unless one command makes it complete, it is filled under a temporary name, and then renamed. A pool
is always as large as all its volumes and snapshots together, so it cannot run full.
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
    """Whether the volume exists. That of another VM or image is renamed."""
    found = await handle.read()
    if handle.is_owned(volume := handle.current(found)):
        return True
    if volume is not None:
        await set_aside(handle, found)
    return False


async def publish(handle: VolumeHandle, size_mb: int, write: Write | None) -> None:
    """Create the missing volume, and leave it held by this host."""
    attempt = handle.attempt
    key = f"complete {handle.path}"
    await attempt.say(f"Creating {handle.path}")
    if write is None and handle.pool:
        async with handle.locked() as (group, found):
            await reserve(handle, group, found, handle.pool, size_mb)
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
    async with handle.locked() as (group, found):
        await holding.hold(handle, group, found, found[name])
        await group.rename(name, handle.name)


async def begin(handle: VolumeHandle, size_mb: int, pool: str) -> str:
    """Replace the unfinished copies with a new one, which is active. Return its name."""
    name = f"{handle.name}{PARTIAL}{handle.attempt.unique_name()}"
    async with handle.locked() as (group, found):
        await remove(handle, group, found, _abandoned(handle, found))
        if pool:
            await reserve(handle, group, found, pool, size_mb)
            await group.create_thin(name, size_mb, pool, handle.new_tags)
        else:
            await group.create(name, size_mb, [*handle.new_tags, tags.HOST + group.host])
        await group.activate(name)
    return name


async def fill(handle: VolumeHandle, name: str, write: Write | None) -> None:
    if (volume := (await handle.read())[name]).kind == "thick":
        await handle.attempt.say(f"Zeroing {handle.path}")
        await handle.group.zero(name, 0, volume.size_mb)
    if write:
        await handle.attempt.say(f"Writing {handle.path}")
        await write(name)


async def clone(handle: VolumeHandle, image: VolumeHandle, size_mb: int) -> bool:
    """Create the missing volume as a thin clone of a thick image, which becomes read-only.

    Returns False if only a copy is possible now.
    """
    await handle.attempt.say(f"Cloning {image.path}")
    async with holding.host_lock(image, "copy"), handle.locked() as (group, found):
        origin = activation.require(image, found)
        holding.require_available(image, found, origin)
        # LVM refuses an active origin for the first clone. A VM here may have it as a CD-ROM.
        is_first = not any(it.origin == origin.name for it in found.values())
        if is_in_the_way := origin.is_active and is_first:
            if origin.is_open:
                return False
            await group.deactivate([origin.name])
        if not origin.is_read_only:
            await group.make_read_only(origin.name)
        await reserve(handle, group, found, handle.pool, max(size_mb, origin.size_mb))
        await group.create_snapshot(handle.name, origin.name, handle.pool, handle.new_tags)
        if is_in_the_way and origin.is_read_only:
            await group.activate(origin.name)
    return True


async def grow(handle: VolumeHandle, volume: Lv, size_mb: int) -> Lv:
    """Grow a volume that is active here, if it is smaller."""
    if volume.size_mb >= size_mb:
        return volume
    async with handle.locked() as (group, found):
        if volume.pool:
            await reserve(handle, group, found, volume.pool, size_mb - volume.size_mb)
        else:
            await group.retag(handle.name, [f"{tags.ZEROED}{volume.size_mb}"], [])
        await group.extend(handle.name, size_mb)
    return await activation.finish_growth(handle, (await handle.read())[handle.name])


async def reserve(
    handle: VolumeHandle, group: Group, found: Found, pool: str, size_mb: int
) -> None:
    """Under the group's lock, hold a pool, and make room in it for this much more."""
    if (existing := found.get(pool)) and existing.kind != "pool":
        # lvcreate takes several steps, and a power failure can leave a plain volume.
        if not tags.value(existing, tags.HOST):
            raise Failed(f"{handle.group_name}/{pool} exists, and is no thin pool. Rename it")
        await remove(handle, group, found, [existing])
    if pool not in found:
        await group.create_pool(pool, size_mb, [tags.HOST + group.host])
        return
    await holding.hold(handle, group, found, found[pool])
    size_mb += sum(it.size_mb for it in found.values() if it.pool == pool)
    if found[pool].size_mb < size_mb:
        await group.extend(pool, size_mb)


async def remove(handle: VolumeHandle, group: Group, found: Found, volumes: list[Lv]) -> None:
    """Under the group's lock, remove volumes that no other host holds. This updates ``found``."""
    for volume in volumes:
        if volume.kind != "thick" or volume.is_active or tags.value(volume, tags.HOST):
            await holding.hold(handle, group, found, volume)
        await group.remove(volume.name)
        del found[volume.name]


async def remove_partials(handle: VolumeHandle) -> None:
    if _abandoned(handle, await handle.read()):
        async with handle.locked() as (group, found):
            await remove(handle, group, found, _abandoned(handle, found))


async def delete(handle: VolumeHandle, disk: str = IMAGE) -> None:
    """Delete the volume with all that belongs to it, and its pool if that is empty then.

    If it has snapshots that the order does not expect of ``disk``, these are renamed and stay.
    """

    def doomed(found: Found) -> list[Lv]:
        own = handle.family(found) if handle.is_owned(handle.current(found)) else []
        return [*_abandoned(handle, found), *own]

    found = await handle.read()
    if handle.is_owned(handle.current(found)):
        await holding.require_unused(handle, found)
    pools = {handle.pool, *(it.pool for it in doomed(found))} & found.keys()
    if not (pools or doomed(found)):
        return
    async with handle.locked() as (group, found):
        _require_no_clones(handle, found, doomed(found))
        if handle.is_owned(handle.current(found)):
            await _keep_unexpected(handle, group, found, disk)
        await remove(handle, group, found, doomed(found))
        for pool in (found[it] for it in sorted(pools & found.keys())):
            if any(it.pool == pool.name for it in found.values()):
                await holding.release(handle, group, found, [pool])
            elif pool.kind == "pool" and not holding.is_elsewhere(handle, found, pool):
                await remove(handle, group, found, [pool])


async def set_aside(handle: VolumeHandle, found: Found) -> None:
    """Rename a volume of this zone with its snapshots. Another cloud may need one that is not."""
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


async def _keep_unexpected(handle: VolumeHandle, group: Group, found: Found, disk: str) -> None:
    """Under the group's lock, rename a volume's unexpected snapshots. This updates ``found``."""
    attempt = handle.attempt
    for number in unexpected.snapshots(attempt, disk, map(str, handle.snapshots(found))):
        name = handle.snapshot(int(number))
        aside = f"{name}{ASIDE}{attempt.order['id']}"
        await holding.hold(handle, group, found, found[name])
        await unexpected.report(attempt, [aside], handle.group_name)
        await group.rename(name, aside)
        found[aside] = found.pop(name)._replace(name=aside)


def _abandoned(handle: VolumeHandle, found: Found) -> list[Lv]:
    """The unfinished copies, except those that another host may still be writing."""
    return [it for it in handle.partials(found) if not holding.is_elsewhere(handle, found, it)]


def _require_no_clones(handle: VolumeHandle, found: Found, volumes: list[Lv]) -> None:
    """LVM would remove the clones of an image together with it."""
    origins = {it.name for it in volumes if it.kind == "thick"}
    if clones := sorted(it.name for it in found.values() if it.origin in origins):
        raise Failed(
            f"{handle.path} still has the clone {clones[0]}. If no VM needs that, run:"
            f" lvremove {handle.group_name}/{clones[0]}"
        )
