"""Activates and deactivates a logical volume, and finishes what an interrupted order has left.

A *pending replacement* is a complete volume ``NAME.next``, from a revert or restore, that has yet
to take the volume's name.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from oned.agent.errors import AgentError, Failed, Superseded
from oned.agent.storage.lvm import holding, tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.handle import Found, VolumeHandle


def require(handle: VolumeHandle, found: Found) -> Lv:
    """Return the volume's pending replacement if it has one, or else the volume.

    Raise ``Failed`` if neither exists.
    """
    if (volume := handle.current(found)) is None:
        raise Failed(
            f"{handle.path} is missing or belongs to another VM. Check with: lvs {handle.path}"
        )
    return volume


async def activate(handle: VolumeHandle, found: Found) -> Lv:
    """Make this host the holder, record the epoch, activate the volume, and return it.

    An interrupted replacement or growth is finished. Raises ``Failed`` if another host holds the
    volume.
    """
    volume = require(handle, found)
    is_recorded = not handle.epoch_tag or handle.epoch_tag in volume.tags
    is_ready = is_recorded and volume.name == handle.name and holding.is_held(handle, found, volume)
    if not (is_ready and volume.is_active):
        holding.require_available(handle, found, volume)
        async with handle.locked() as (group, fresh):
            volume = await take(handle, group, fresh)
    return await finish_growth(handle, volume)


async def take(handle: VolumeHandle, group: Group, found: Found) -> Lv:
    """Make this host the holder, record the epoch, activate the volume, and return it.

    The caller holds the group's lock. A pending ``.next`` volume first replaces the old one, which
    is deleted. A thick volume may still need ``finish_growth``.
    """
    volume = require(handle, found)
    holding.require_available(handle, found, volume)
    if handle.epoch_tag and handle.epoch_tag not in volume.tags:
        await group.retag(volume.name, [handle.epoch_tag], tags.named(volume, tags.EPOCH))
    await holding.hold(handle, group, found, volume)
    volume = found[volume.name]
    if volume.name == handle.next:
        if former := found.get(handle.name):
            await holding.hold(handle, group, found, former)
            await group.remove(handle.name)
        await group.rename(handle.next, handle.name)
    if not volume.is_active:
        await group.activate(handle.name)
    return volume._replace(name=handle.name, is_active=True)


async def finish_growth(handle: VolumeHandle, volume: Lv) -> Lv:
    """Zero the new part of a grown, active thick volume if that is pending; return the volume.

    This must happen before any guest or copy sees that part.
    """
    if clean := tags.value(volume, tags.ZEROED):
        await handle.attempt.say(f"Zeroing the new part of {handle.path}")
        await handle.attempt.check()
        await handle.attempt.interruptible(
            handle.group.zero(handle.name, int(clean), volume.size_mb)
        )
        async with handle.locked() as (group, _):
            await group.retag(handle.name, [], [tag := tags.ZEROED + clean])
        return volume._replace(tags=volume.tags - {tag})
    return volume


async def deactivate(handle: VolumeHandle, found: Found | None = None) -> None:
    """Deactivate the volume and its snapshots on this host, and stop being their holder.

    They stay active if a later placement on this host holds them. A thin pool stays held while
    another volume in it is active. Stale devices are removed, even if the volume has been deleted.
    """
    found = await handle.group.volumes() if found is None else found
    if await handle.group.has_stand_in(handle.name) and not _is_kept(handle, found):
        await handle.group.remove_stand_in(handle.name)
    for name in filter(None, (handle.name, handle.pool)):
        if name not in found and handle.next not in found:
            await handle.group.discard(name)
    for volume in _related(handle, found):
        if not holding.is_held(handle, found, volume):
            await holding.discard(handle, found, holding.unit(found, volume))
    if holds_any(handle, found):
        async with handle.locked(checks_epoch=False) as (group, fresh):
            if not handle.is_outdated(fresh):
                await holding.release(handle, group, fresh, _related(handle, fresh))


def holds_any(handle: VolumeHandle, found: Found) -> bool:
    """Return True if this host holds the volume, its pool, or a snapshot or copy of it."""
    return any(holding.is_held(handle, found, volume) for volume in _related(handle, found))


@asynccontextmanager
async def briefly(handle: VolumeHandle) -> AsyncIterator[Lv]:
    """Hold and activate a volume during the block, yield it, and then deactivate and release it.

    It stays active after an error other than ``Failed`` or ``Superseded``, because the order will
    be retried. This is for an image, or the disk of a VM without a host.
    """
    async with _finally(lambda: deactivate(handle)):
        yield await activate(handle, await handle.read())


@asynccontextmanager
async def reading(handle: VolumeHandle) -> AsyncIterator[Lv]:
    """Keep an image active for reading during the block, and yield its volume.

    Other orders on this host that copy the image wait meanwhile. Other hosts may read a thick image
    concurrently.
    """
    async with holding.host_lock(handle, "copy"):
        volume = require(handle, await handle.read())
        async with _shared(handle, volume) if volume.kind == "thick" else briefly(handle):
            yield volume


@asynccontextmanager
async def _shared(handle: VolumeHandle, volume: Lv) -> AsyncIterator[None]:
    """Keep a thick image active during the block, without becoming its holder."""
    attempt = handle.attempt
    key = f"was active {handle.path}"

    async def restore() -> None:
        """Try to deactivate the image, unless it was active before this order."""
        if not attempt.noted(key):
            with suppress(Failed):  # A guest has got it as a CD-ROM since.
                await handle.group.deactivate([handle.name])

    if attempt.noted(key) is None:
        await attempt.note(key, volume.is_active)
    async with _finally(restore):
        if not volume.is_active:
            await handle.group.activate(handle.name)
        yield


@asynccontextmanager
async def _finally(clean_up: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Call ``clean_up`` if the block ends normally, or with ``Failed`` or ``Superseded``.

    After other errors, the order will be retried, so nothing is cleaned up. The block's error takes
    precedence over that of the clean-up.
    """
    try:
        yield
    except (Failed, Superseded):
        with suppress(AgentError):
            await clean_up()
        raise
    await clean_up()


def _is_kept(handle: VolumeHandle, listing: Found) -> bool:
    """Return True if this host holds the volume for a later placement than the order's."""
    volume = handle.current(listing)
    return (
        volume is not None
        and handle.is_outdated(listing)
        and holding.is_held(handle, listing, volume)
    )


def _related(handle: VolumeHandle, listing: Found) -> list[Lv]:
    """Return the volume, its snapshots, its temporary copies and its pool, as far as they exist.

    An interrupted order may have left the pool empty.
    """
    pool = [listing[handle.pool]] if handle.pool in listing else []
    return [*handle.partials(listing), *handle.family(listing), *pool]
