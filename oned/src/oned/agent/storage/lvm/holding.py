"""Keeps a writable volume active on one host only: its holder.

The kernel reads a thin pool's metadata only once, so a pool that is active on two hosts gets
corrupted. A host sets the tag before it activates anything, and removes it after deactivating.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager

from oned.agent.errors import Failed
from oned.agent.execution import journal
from oned.agent.execution.attempt import POLL_SECONDS, clock
from oned.agent.storage.lvm import tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.handle import Found, VolumeHandle

_CLOSE_SECONDS = 10
"""udev opens a device for a moment after each change."""


def unit(found: Found, volume: Lv) -> Lv:
    """What carries a volume's holder: its pool, or else itself."""
    return found[volume.pool or volume.name]


def is_held(handle: VolumeHandle, found: Found, volume: Lv) -> bool:
    return tags.value(unit(found, volume), tags.HOST) == handle.group.host


def is_elsewhere(handle: VolumeHandle, found: Found, volume: Lv) -> bool:
    return tags.value(unit(found, volume), tags.HOST) not in ("", handle.group.host)


def require_available(handle: VolumeHandle, found: Found, volume: Lv) -> None:
    if is_elsewhere(handle, found, volume):
        held = unit(found, volume)
        host = tags.value(held, tags.HOST)
        raise Failed(
            f"{handle.path} is active on {host}, and may be in use by a guest there. If that host"
            f" has lost power since, run: lvchange --deltag {tags.HOST}{host}"
            f" {handle.group_name}/{held.name}"
        )


async def hold(handle: VolumeHandle, group: Group, found: Found, volume: Lv) -> None:
    """Become the holder, under the group's lock, or raise ``Failed``. This updates ``found``."""
    require_available(handle, found, volume)
    if not is_held(handle, found, volume):
        held = unit(found, volume)
        await discard(handle, found, held)
        await group.retag(held.name, [tag := tags.HOST + group.host], [])
        found[held.name] = found[held.name]._replace(tags=held.tags | {tag})


async def discard(handle: VolumeHandle, found: Found, held: Lv) -> None:
    """Drop the devices that this host has kept although it was fenced. This updates ``found``."""
    if active := [it for it in (*_members(found, held), held) if it.is_active]:
        async with _naming_foreign_devices(handle, active):
            await _remove_stand_ins(handle, active)
            await handle.group.discard(held.name)
        found.update({it.name: it._replace(is_active=False, is_open=False) for it in active})


async def evict(handle: VolumeHandle, is_anothers: Callable[[Lv], bool]) -> None:
    """Remove a fenced host's tags, also from a pool or a copy that it has left unfinished."""

    def held_elsewhere(found: Found) -> set[Lv]:
        if (volume := handle.current(found)) and is_anothers(volume):
            return set()
        own = (
            *handle.family(found),
            *handle.partials(found),
            *filter(None, [found.get(handle.pool)]),
        )
        return {unit(found, it) for it in own if is_elsewhere(handle, found, it)}

    if held_elsewhere(await handle.read()):
        async with handle.locked() as (group, found):
            for held in sorted(held_elsewhere(found)):
                await group.retag(held.name, [], tags.named(held, tags.HOST))


async def release(handle: VolumeHandle, group: Group, found: Found, volumes: Iterable[Lv]) -> None:
    """Under the group's lock, deactivate these, and give up each pool with no active volume."""
    own = [it for it in volumes if is_held(handle, found, it)]
    for held in {unit(found, it) for it in own}:
        active = [it for it in _members(found, held) if it.is_active]
        leaving = [it for it in active if it in own]
        is_last = len(leaving) == len(active)
        names = [it.name for it in leaving]
        if is_last:
            names.append(held.name)
        async with _naming_foreign_devices(handle, [*leaving, held]):
            await _remove_stand_ins(handle, leaving)
            if names:
                await group.deactivate(names)
        if is_last:
            await group.retag(held.name, [], [tags.HOST + group.host])


async def require_unused(handle: VolumeHandle, found: Found) -> Found:
    """Raise ``Failed`` if another host holds the volume, or a program here has it open."""
    deadline = clock() + _CLOSE_SECONDS
    while volume := found.get(handle.name):
        require_available(handle, found, volume)
        try:
            if await handle.group.has_stand_in(handle.name):
                await handle.group.remove_stand_in(handle.name)
                found = await handle.read()
            if not found[handle.name].is_open:
                break
        except Failed:
            pass  # The stand-in is open.
        if clock() > deadline or handle.attempt.is_overdue:
            await _require_no_foreign_devices(handle, [volume])
            raise Failed(
                f"{handle.path} is in use by a guest or another program on this host."
                " To find that guest, look for ZOMBIES in: onehost show"
            )
        await handle.attempt.pause(1)
        found = await handle.read()
    return found


@asynccontextmanager
async def host_lock(handle: VolumeHandle, purpose: str) -> AsyncIterator[None]:
    """Lock an image against the other orders on this host that use it for the same purpose."""
    system = handle.attempt.system
    path = journal.lock_path(system, f"{handle.path}.{purpose}")
    while (lock := await system.try_lock(path)) is None:
        if handle.attempt.is_overdue:
            raise Failed(f"{handle.path} is still being copied on this host. Try again later")
        await handle.attempt.pause(POLL_SECONDS)
    try:
        yield
    finally:
        lock.release()


async def _require_no_foreign_devices(handle: VolumeHandle, volumes: Iterable[Lv]) -> None:
    for volume in volumes:
        if devices := await handle.group.foreign_devices(volume.name):
            raise Failed(
                f"{handle.group_name}/{volume.name} is in use by {', '.join(devices)} on"
                f" {handle.group.host}, which may have found a guest's RAID or partitions there."
                " Stop that device, as with 'mdadm --stop' or 'dmsetup remove', and then run:"
                " onehost check"
            )


@asynccontextmanager
async def _naming_foreign_devices(handle: VolumeHandle, volumes: list[Lv]) -> AsyncIterator[None]:
    """LVM and dmsetup say only that a device is busy."""
    try:
        yield
    except Failed:
        await _require_no_foreign_devices(handle, volumes)
        raise


def _members(found: Found, held: Lv) -> list[Lv]:
    return [it for it in found.values() if it.pool == held.name]


async def _remove_stand_ins(handle: VolumeHandle, volumes: Iterable[Lv]) -> None:
    for volume in volumes:
        if await handle.group.has_stand_in(volume.name):
            await handle.group.remove_stand_in(volume.name)
