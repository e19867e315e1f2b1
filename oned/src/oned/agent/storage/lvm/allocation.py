"""Creates and deletes volumes. A volume is complete or absent, and holds no earlier data.

Unless one command makes it complete, it is filled under a temporary name, and then renamed. A pool
is always as large as all its volumes and snapshots together, so it cannot run full.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress

from oned.agent.errors import AgentError, Failed
from oned.agent.storage.lvm import activation, holding, tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.lvs import ASIDE, PARTIAL, Found, Lvs

Write = Callable[[str], Awaitable[None]]
"""Fills the named volume, which reads as zeroes."""


async def is_published(lvs: Lvs) -> bool:
    """Whether the volume exists. That of another VM or image is renamed."""
    found = await lvs.read()
    if lvs.is_owned(volume := lvs.current(found)):
        return True
    if volume is not None:
        await set_aside(lvs, found)
    return False


async def publish(lvs: Lvs, size_mb: int, write: Write | None) -> None:
    """Create the missing volume, and leave it held by this host."""
    attempt, key = lvs.attempt, f"complete {lvs.path}"
    await attempt.say(f"Creating {lvs.path}")
    if write is None and lvs.pool:
        async with lvs.locked() as (group, found):
            await reserve(lvs, group, found, lvs.pool, size_mb)
            await group.create_thin(lvs.name, size_mb, lvs.pool, lvs.new_tags)
        return
    try:
        # An agent whose leader was replaced leaves its finished copy to the next one.
        if not (name := attempt.noted(key)) or name not in await lvs.read():
            name = await begin(lvs, size_mb, lvs.pool)
            await attempt.interruptible(fill(lvs, name, write))
            await attempt.note(key, name)
    except Failed:
        with suppress(AgentError):
            await delete(lvs)
        raise
    async with lvs.locked() as (group, found):
        await holding.hold(lvs, group, found, found[name])
        await group.rename(name, lvs.name)


async def begin(lvs: Lvs, size_mb: int, pool: str) -> str:
    """Replace the unfinished copies with a new one, which is active. Return its name."""
    name = f"{lvs.name}{PARTIAL}{lvs.attempt.unique_name()}"
    async with lvs.locked() as (group, found):
        await remove(lvs, group, found, _abandoned(lvs, found))
        if pool:
            await reserve(lvs, group, found, pool, size_mb)
            await group.create_thin(name, size_mb, pool, lvs.new_tags)
        else:
            await group.create(name, size_mb, [*lvs.new_tags, tags.HOST + group.host])
        await group.activate(name)
    return name


async def fill(lvs: Lvs, name: str, write: Write | None) -> None:
    if (volume := (await lvs.read())[name]).kind == "thick":
        await lvs.attempt.say(f"Zeroing {lvs.path}")
        await lvs.group.zero(name, 0, volume.size_mb)
    if write:
        await lvs.attempt.say(f"Writing {lvs.path}")
        await write(name)


async def clone(lvs: Lvs, image: Lvs, size_mb: int) -> bool:
    """Create the missing volume as a thin clone of a thick image, which becomes read-only.

    Returns False if only a copy is possible now.
    """
    await lvs.attempt.say(f"Cloning {image.path}")
    async with holding.alone(image, "copy"), lvs.locked() as (group, found):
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
        await reserve(lvs, group, found, lvs.pool, max(size_mb, origin.size_mb))
        await group.create_snapshot(lvs.name, origin.name, lvs.pool, lvs.new_tags)
        if is_in_the_way and origin.is_read_only:
            await group.activate(origin.name)
    return True


async def grow(lvs: Lvs, volume: Lv, size_mb: int) -> Lv:
    """Grow a volume that is active here, if it is smaller."""
    if volume.size_mb >= size_mb:
        return volume
    async with lvs.locked() as (group, found):
        if volume.pool:
            await reserve(lvs, group, found, volume.pool, size_mb - volume.size_mb)
        else:
            await group.retag(lvs.name, [f"{tags.ZEROED}{volume.size_mb}"], [])
        await group.extend(lvs.name, size_mb)
    return await activation.finish_growth(lvs, (await lvs.read())[lvs.name])


async def reserve(lvs: Lvs, group: Group, found: Found, pool: str, size_mb: int) -> None:
    """Under the group's lock, hold a pool, and make room in it for this much more."""
    if (existing := found.get(pool)) and existing.kind != "pool":
        # lvcreate takes several steps, and a power failure can leave a plain volume.
        if not tags.value(existing, tags.HOST):
            raise Failed(f"{lvs.group_name}/{pool} exists, and is no thin pool. Rename it")
        await remove(lvs, group, found, [existing])
    if pool not in found:
        await group.create_pool(pool, size_mb, [tags.HOST + group.host])
        return
    await holding.hold(lvs, group, found, found[pool])
    size_mb += sum(it.size_mb for it in found.values() if it.pool == pool)
    if found[pool].size_mb < size_mb:
        await group.extend(pool, size_mb)


async def remove(lvs: Lvs, group: Group, found: Found, volumes: list[Lv]) -> None:
    """Under the group's lock, remove volumes that no other host holds. This updates ``found``."""
    for volume in volumes:
        if volume.kind != "thick" or volume.is_active or tags.value(volume, tags.HOST):
            await holding.hold(lvs, group, found, volume)
        await group.remove(volume.name)
        del found[volume.name]


async def remove_partials(lvs: Lvs) -> None:
    if _abandoned(lvs, await lvs.read()):
        async with lvs.locked() as (group, found):
            await remove(lvs, group, found, _abandoned(lvs, found))


async def delete(lvs: Lvs) -> None:
    """Delete the volume with all that belongs to it, and its pool if that is empty then."""

    def doomed(found: Found) -> list[Lv]:
        own = lvs.family(found) if lvs.is_owned(lvs.current(found)) else []
        return [*_abandoned(lvs, found), *own]

    found = await lvs.read()
    if lvs.is_owned(lvs.current(found)):
        await holding.require_unused(lvs, found)
    pools = {lvs.pool, *(it.pool for it in doomed(found))} & found.keys()
    if not (pools or doomed(found)):
        return
    async with lvs.locked() as (group, found):
        _require_no_clones(lvs, found, doomed(found))
        await remove(lvs, group, found, doomed(found))
        for pool in (found[it] for it in sorted(pools & found.keys())):
            if any(it.pool == pool.name for it in found.values()):
                await holding.release(lvs, group, found, [pool])
            elif pool.kind == "pool" and not holding.is_elsewhere(lvs, found, pool):
                await remove(lvs, group, found, [pool])


async def set_aside(lvs: Lvs, found: Found) -> None:
    """Rename a volume of this zone with its snapshots. Another cloud may need one that is not."""
    if not tags.value(activation.require(lvs, found), tags.zone(lvs.attempt)):
        raise Failed(
            f"{lvs.path} exists, and this zone did not create it. Give the zone a volume group of"
            f" its own, or run: lvrename {lvs.path} NEW_NAME"
        )
    await holding.require_unused(lvs, found)
    suffix = f"{ASIDE}{lvs.attempt.unique_name()}"
    await lvs.attempt.say(f"{lvs.path} is left over: renaming it to {lvs.name}{suffix}")
    async with lvs.locked() as (group, fresh):
        for volume in lvs.family(fresh):
            holding.require_available(lvs, fresh, volume)
            if not holding.is_held(lvs, fresh, volume):
                await holding.discard(lvs, fresh, holding.unit(fresh, volume))
        await holding.release(lvs, group, fresh, lvs.family(fresh))
        for volume in lvs.family(fresh):
            await group.rename(volume.name, volume.name + suffix)


def _abandoned(lvs: Lvs, found: Found) -> list[Lv]:
    """The unfinished copies, except those that another host may still be writing."""
    return [it for it in lvs.partials(found) if not holding.is_elsewhere(lvs, found, it)]


def _require_no_clones(lvs: Lvs, found: Found, volumes: list[Lv]) -> None:
    """LVM would remove the clones of an image together with it."""
    origins = {it.name for it in volumes if it.kind == "thick"}
    if clones := sorted(it.name for it in found.values() if it.origin in origins):
        raise Failed(
            f"{lvs.path} still has the clone {clones[0]}. If no VM needs that, run:"
            f" lvremove {lvs.group_name}/{clones[0]}"
        )
