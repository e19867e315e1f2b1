"""Activates a volume on this host, and first finishes what an interrupted order has left."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from oned.agent.errors import AgentError, Failed, Superseded
from oned.agent.storage.lvm import holding, tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.lvs import Found, Lvs


def require(lvs: Lvs, found: Found) -> Lv:
    if (volume := lvs.current(found)) is None:
        raise Failed(f"{lvs.path} is missing or belongs to another VM. Check with: lvs {lvs.path}")
    return volume


async def activate(lvs: Lvs, found: Found) -> Lv:
    """Become the holder, record the epoch, and return the active volume."""
    volume = require(lvs, found)
    is_recorded = not lvs.epoch_tag or lvs.epoch_tag in volume.tags
    is_ready = is_recorded and volume.name == lvs.name and holding.is_held(lvs, found, volume)
    if not (is_ready and volume.is_active):
        holding.require_available(lvs, found, volume)
        async with lvs.locked() as (group, fresh):
            volume = await take(lvs, group, fresh)
    return await finish_growth(lvs, volume)


async def take(lvs: Lvs, group: Group, found: Found) -> Lv:
    """As ``activate``, under the group's lock. A thick volume may still need ``finish_growth``."""
    volume = require(lvs, found)
    holding.require_available(lvs, found, volume)
    if lvs.epoch_tag and lvs.epoch_tag not in volume.tags:
        await group.retag(volume.name, [lvs.epoch_tag], tags.named(volume, tags.EPOCH))
    await holding.hold(lvs, group, found, volume)
    volume = found[volume.name]
    if volume.name == lvs.next:
        if former := found.get(lvs.name):
            await holding.hold(lvs, group, found, former)
            await group.remove(lvs.name)
        await group.rename(lvs.next, lvs.name)
    if not volume.is_active:
        await group.activate(lvs.name)
    return volume._replace(name=lvs.name, is_active=True)


async def finish_growth(lvs: Lvs, volume: Lv) -> Lv:
    """Zero the new part of an active thick volume, before any guest or copy sees it."""
    if clean := tags.value(volume, tags.ZEROED):
        await lvs.attempt.say(f"Zeroing the new part of {lvs.path}")
        await lvs.attempt.check()
        await lvs.attempt.interruptible(lvs.group.zero(lvs.name, int(clean), volume.size_mb))
        async with lvs.locked() as (group, _):
            await group.retag(lvs.name, [], [tag := tags.ZEROED + clean])
        return volume._replace(tags=volume.tags - {tag})
    return volume


async def deactivate(lvs: Lvs, found: Found | None = None) -> None:
    """Give the volume up, unless a later placement on this host has it. It may be deleted."""
    found = await lvs.group.volumes() if found is None else found
    if await lvs.group.has_stand_in(lvs.name) and not _is_kept(lvs, found):
        await lvs.group.remove_stand_in(lvs.name)
    for name in filter(None, (lvs.name, lvs.pool)):
        if name not in found and lvs.next not in found:
            await lvs.group.discard(name)
    for volume in _related(lvs, found):
        if not holding.is_held(lvs, found, volume):
            await holding.discard(lvs, found, holding.unit(found, volume))
    if holds_any(lvs, found):
        async with lvs.locked(checks_epoch=False) as (group, fresh):
            if not lvs.is_outdated(fresh):
                await holding.release(lvs, group, fresh, _related(lvs, fresh))


def holds_any(lvs: Lvs, found: Found) -> bool:
    return any(holding.is_held(lvs, found, it) for it in _related(lvs, found))


@asynccontextmanager
async def briefly(lvs: Lvs) -> AsyncIterator[Lv]:
    """Have a volume active for one order: an image, or the disk of a VM without a host."""
    async with _finally(lambda: deactivate(lvs)):
        yield await activate(lvs, await lvs.read())


@asynccontextmanager
async def reading(lvs: Lvs) -> AsyncIterator[Lv]:
    """As ``briefly``, for an image that is only read. Other hosts may read a thick one too."""
    async with holding.alone(lvs, "copy"):
        volume = require(lvs, await lvs.read())
        async with _shared(lvs, volume) if volume.kind == "thick" else briefly(lvs):
            yield volume


@asynccontextmanager
async def _shared(lvs: Lvs, volume: Lv) -> AsyncIterator[None]:
    attempt, key = lvs.attempt, f"was active {lvs.path}"

    async def restore() -> None:
        if not attempt.noted(key):
            with suppress(Failed):  # A guest has got it as a CD-ROM since.
                await lvs.group.deactivate([lvs.name])

    if attempt.noted(key) is None:
        await attempt.note(key, volume.is_active)
    async with _finally(restore):
        if not volume.is_active:
            await lvs.group.activate(lvs.name)
        yield


@asynccontextmanager
async def _finally(clean_up: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Clean up unless the order is going to be repeated. Its own error comes first."""
    try:
        yield
    except (Failed, Superseded):
        with suppress(AgentError):
            await clean_up()
        raise
    await clean_up()


def _is_kept(lvs: Lvs, found: Found) -> bool:
    volume = lvs.current(found)
    return volume is not None and lvs.is_outdated(found) and holding.is_held(lvs, found, volume)


def _related(lvs: Lvs, found: Found) -> list[Lv]:
    """With the pool: an interrupted order may have left that without a volume."""
    pool = [found[lvs.pool]] if lvs.pool in found else []
    return [*lvs.partials(found), *lvs.family(found), *pool]
