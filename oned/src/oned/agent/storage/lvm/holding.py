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
from oned.agent.storage.lvm.lvs import Found, Lvs

_CLOSE_SECONDS = 10
"""udev opens a device for a moment after each change."""


def unit(found: Found, volume: Lv) -> Lv:
    """What carries a volume's holder: its pool, or else itself."""
    return found[volume.pool or volume.name]


def is_held(lvs: Lvs, found: Found, volume: Lv) -> bool:
    return tags.value(unit(found, volume), tags.HOST) == lvs.group.host


def is_elsewhere(lvs: Lvs, found: Found, volume: Lv) -> bool:
    return tags.value(unit(found, volume), tags.HOST) not in ("", lvs.group.host)


def require_available(lvs: Lvs, found: Found, volume: Lv) -> None:
    if is_elsewhere(lvs, found, volume):
        held = unit(found, volume)
        host = tags.value(held, tags.HOST)
        raise Failed(
            f"{lvs.path} is active on {host}, and may be in use by a guest there. If that host has"
            f" lost power since, run: lvchange --deltag {tags.HOST}{host}"
            f" {lvs.group_name}/{held.name}"
        )


async def hold(lvs: Lvs, group: Group, found: Found, volume: Lv) -> None:
    """Become the holder, under the group's lock, or raise ``Failed``. This updates ``found``."""
    require_available(lvs, found, volume)
    if not is_held(lvs, found, volume):
        held = unit(found, volume)
        await discard(lvs, found, held)
        await group.retag(held.name, [tag := tags.HOST + group.host], [])
        found[held.name] = found[held.name]._replace(tags=held.tags | {tag})


async def discard(lvs: Lvs, found: Found, held: Lv) -> None:
    """Drop the devices that this host has kept although it was fenced. This updates ``found``."""
    if active := [it for it in (*_members(found, held), held) if it.is_active]:
        await _remove_stand_ins(lvs, active)
        await lvs.group.discard(held.name)
        found.update({it.name: it._replace(is_active=False, is_open=False) for it in active})


async def evict(lvs: Lvs, is_anothers: Callable[[Lv], bool]) -> None:
    """Remove a fenced host's tags, also from a pool or a copy that it has left unfinished."""

    def held_elsewhere(found: Found) -> set[Lv]:
        if (volume := lvs.current(found)) and is_anothers(volume):
            return set()
        own = *lvs.family(found), *lvs.partials(found), *filter(None, [found.get(lvs.pool)])
        return {unit(found, it) for it in own if is_elsewhere(lvs, found, it)}

    if held_elsewhere(await lvs.read()):
        async with lvs.locked() as (group, found):
            for held in sorted(held_elsewhere(found)):
                await group.retag(held.name, [], tags.named(held, tags.HOST))


async def release(lvs: Lvs, group: Group, found: Found, volumes: Iterable[Lv]) -> None:
    """Under the group's lock, deactivate these, and give up each pool with no active volume."""
    own = [it for it in volumes if is_held(lvs, found, it)]
    for held in {unit(found, it) for it in own}:
        active = [it for it in _members(found, held) if it.is_active]
        leaving = [it for it in active if it in own]
        is_last = len(leaving) == len(active)
        await _remove_stand_ins(lvs, leaving)
        names = [it.name for it in leaving]
        if is_last:
            names.append(held.name)
        if names:
            await group.deactivate(names)
        if is_last:
            await group.retag(held.name, [], [tags.HOST + group.host])


async def require_unused(lvs: Lvs, found: Found) -> Found:
    """Raise ``Failed`` if another host holds the volume, or a program here has it open."""
    deadline = clock() + _CLOSE_SECONDS
    while volume := found.get(lvs.name):
        require_available(lvs, found, volume)
        try:
            if await lvs.group.has_stand_in(lvs.name):
                await lvs.group.remove_stand_in(lvs.name)
                found = await lvs.read()
            if not found[lvs.name].is_open:
                break
        except Failed:
            pass  # The stand-in is open.
        if clock() > deadline or lvs.attempt.is_overdue:
            raise Failed(
                f"{lvs.path} is in use by a guest or another program on this host."
                " To find that guest, look for ZOMBIES in: onehost show"
            )
        await lvs.attempt.pause(1)
        found = await lvs.read()
    return found


@asynccontextmanager
async def alone(lvs: Lvs, purpose: str) -> AsyncIterator[None]:
    """Wait for the other orders on this host that use an image for the same purpose."""
    system = lvs.attempt.system
    path = journal.lock_path(system, f"{lvs.path}.{purpose}")
    while (lock := await system.try_lock(path)) is None:
        if lvs.attempt.is_overdue:
            raise Failed(f"{lvs.path} is still being copied on this host. Try again later")
        await lvs.attempt.pause(POLL_SECONDS)
    try:
        yield
    finally:
        lock.release()


def _members(found: Found, held: Lv) -> list[Lv]:
    return [it for it in found.values() if it.pool == held.name]


async def _remove_stand_ins(lvs: Lvs, volumes: Iterable[Lv]) -> None:
    for volume in volumes:
        if await lvs.group.has_stand_in(volume.name):
            await lvs.group.remove_stand_in(volume.name)
