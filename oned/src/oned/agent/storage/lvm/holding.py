"""Keeps a writable volume active on one host only: its holder, which an LVM tag names.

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
    """Return the volume that carries this one's holder tag: its pool, or else itself."""
    return found[volume.pool or volume.name]


def is_held(handle: VolumeHandle, found: Found, volume: Lv) -> bool:
    """Return True if this host is the volume's holder."""
    return tags.value(unit(found, volume), tags.HOST) == handle.group.host


def is_elsewhere(handle: VolumeHandle, found: Found, volume: Lv) -> bool:
    """Return True if another host is the volume's holder."""
    return tags.value(unit(found, volume), tags.HOST) not in ("", handle.group.host)


def require_available(handle: VolumeHandle, found: Found, volume: Lv) -> None:
    """Raise ``Failed`` if another host is the volume's holder."""
    if is_elsewhere(handle, found, volume):
        held = unit(found, volume)
        host = tags.value(held, tags.HOST)
        raise Failed(
            f"{handle.path} is active on {host}, and may be in use by a guest there. If that host"
            f" has lost power since, run: lvchange --deltag {tags.HOST}{host}"
            f" {handle.group_name}/{held.name}"
        )


async def hold(handle: VolumeHandle, group: Group, found: Found, volume: Lv) -> None:
    """Make this host the holder, and update ``found``. Raise ``Failed`` if another host is.

    The caller holds the group's lock. A new holder first removes its stale devices for the volume.
    """
    require_available(handle, found, volume)
    if not is_held(handle, found, volume):
        held = unit(found, volume)
        await discard(handle, found, held)
        await group.retag(held.name, [tag := tags.HOST + group.host], [])
        found[held.name] = found[held.name]._replace(tags=held.tags | {tag})


async def discard(handle: VolumeHandle, found: Found, held: Lv) -> None:
    """Remove this host's stale devices for the volume or pool ``held``, and update ``found``.

    A host that was fenced may still have such devices.
    """
    if active := [volume for volume in (*_members(found, held), held) if volume.is_active]:
        async with _naming_foreign_devices(handle, active):
            await _remove_stand_ins(handle, active)
            await handle.group.discard(held.name)
        found.update(
            {volume.name: volume._replace(is_active=False, is_open=False) for volume in active}
        )


async def evict(handle: VolumeHandle, is_anothers: Callable[[Lv], bool]) -> None:
    """Remove other hosts' holder tags from the volume, its pool and its copies, after fencing.

    Do nothing if ``is_anothers`` says that the volume belongs to another VM or image.
    """

    def held_elsewhere(found: Found) -> set[Lv]:
        """Return the related volumes and pools (snapshots and copies too) that another host holds.

        Return an empty set if the volume belongs to another VM or image.
        """
        if (volume := handle.current(found)) and is_anothers(volume):
            return set()
        own = (
            *handle.family(found),
            *handle.partials(found),
            *filter(None, [found.get(handle.pool)]),
        )
        return {unit(found, related) for related in own if is_elsewhere(handle, found, related)}

    if held_elsewhere(await handle.read()):
        async with handle.locked() as (group, listing):
            for held in sorted(held_elsewhere(listing)):
                await group.retag(held.name, [], tags.named(held, tags.HOST))


async def release(handle: VolumeHandle, group: Group, found: Found, volumes: Iterable[Lv]) -> None:
    """Deactivate those of the volumes that this host holds, and remove its holder tags.

    A pool stays active and held while another volume in it is active. The caller holds the group's
    lock.
    """
    own = [volume for volume in volumes if is_held(handle, found, volume)]
    for held in {unit(found, volume) for volume in own}:
        active = [volume for volume in _members(found, held) if volume.is_active]
        leaving = [volume for volume in active if volume in own]
        is_last = len(leaving) == len(active)
        names = [volume.name for volume in leaving]
        if is_last:
            names.append(held.name)
        async with _naming_foreign_devices(handle, [*leaving, held]):
            await _remove_stand_ins(handle, leaving)
            if names:
                await group.deactivate(names)
        if is_last:
            await group.retag(held.name, [], [tags.HOST + group.host])


async def require_unused(handle: VolumeHandle, found: Found) -> Found:
    """Wait about ten seconds at most for the volume to be closed on this host, and return the
    latest listing.

    The volume's stand-in, if any, is removed. Raises ``Failed`` if the volume stays open, or if
    another host holds it. Does nothing if ``found`` lacks the volume.
    """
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
    """Raise ``Failed`` if other software, such as mdadm, has built a device on these volumes."""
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
    """If the block raises ``Failed`` while other software has devices on ``volumes``, raise an
    error that names them.

    An example is a RAID device that mdadm has assembled. LVM and dmsetup say only that a device is
    busy.
    """
    try:
        yield
    except Failed:
        await _require_no_foreign_devices(handle, volumes)
        raise


def _members(listing: Found, held: Lv) -> list[Lv]:
    """Return the thin volumes in the pool ``held``; none if it is not a pool."""
    return [volume for volume in listing.values() if volume.pool == held.name]


async def _remove_stand_ins(handle: VolumeHandle, volumes: Iterable[Lv]) -> None:
    for volume in volumes:
        if await handle.group.has_stand_in(volume.name):
            await handle.group.remove_stand_in(volume.name)
