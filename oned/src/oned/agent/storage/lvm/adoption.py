"""Gives OpenNebula's logical volumes their tags. Nothing that a guest uses is deactivated."""

from __future__ import annotations

import re

from oned.agent.errors import Failed
from oned.agent.protocol import Machine
from oned.agent.protocol.disk_types.lvm import old_snapshot_names
from oned.agent.storage.lvm import activation, allocation, holding, tags
from oned.agent.storage.lvm.facet import Group, Lv
from oned.agent.storage.lvm.handle import Found, VolumeHandle

_ACTIVATE_AT_BOOT = ".host"
"""A cron job of OpenNebula activates the volumes of each directory with this file."""


async def disk(handle: VolumeHandle, machine: Machine, link: str, *, is_shared: bool) -> None:
    """Adopt a VM's volume, and become its holder unless the VM is stored.

    With ``is_shared`` it is a CD-ROM's image, which has an order of its own.
    """
    system = handle.attempt.system
    is_placed = not machine.get("is_stored")
    volume = _require(handle, await handle.read())
    if is_placed:
        await _check_use(handle, machine, link, volume)
        await handle.attempt.check()
        await system.remove(f"{machine['directory']}/{_ACTIVATE_AT_BOOT}")
    if not (is_shared and volume.kind == "thick"):
        await _mark(handle, volume, holds=is_placed)


async def image(handle: VolumeHandle) -> None:
    """Adopt an image that no VM writes to."""
    await _mark(handle, _require(handle, await handle.read()), holds=False)


def _require(handle: VolumeHandle, found: Found) -> Lv:
    if (volume := found.get(handle.name)) is None or volume.kind == "pool":
        raise Failed(f"{handle.path} is missing. Check with: handle {handle.group_name}")
    if not handle.is_owned(volume) and (owners := tags.named(volume, tags.OWNER)):
        raise Failed(
            f"{handle.path} belongs to another zone. If that no longer uses it, remove its tags"
            f" that begin with onezone, as in: lvchange --deltag {owners[0]} {handle.path}"
        )
    holding.require_available(handle, found, volume)
    return volume


async def _check_use(handle: VolumeHandle, machine: Machine, link: str, volume: Lv) -> None:
    """The name comes from the database. The link and the guest must agree with it."""
    system = handle.attempt.system
    device = handle.group.device(handle.name)
    if link.rpartition("/")[2] in await system.names(machine["directory"]):
        if (real := await system.real_path(link)) != await system.real_path(device):
            raise Failed(
                f"{link} should be a link to {device}, but its data is in {real}. Shut the guest"
                " down, copy the data to that volume, and link it"
            )
    if machine["domain"] in await system.domains() and not volume.is_open:
        raise Failed(
            f"The guest does not have {device} open. See: virsh domblklist {machine['domain']}"
        )


async def _mark(handle: VolumeHandle, volume: Lv, *, holds: bool) -> None:
    if not volume.tags.issuperset(handle.new_tags):
        async with handle.locked() as (group, found):
            volume = _require(handle, found)
            if holds and not holding.is_held(handle, found, volume):
                # Not with ``hold``, which would take the active devices for outdated ones.
                held = holding.unit(found, volume)
                tag = tags.HOST + group.host
                await group.retag(held.name, [tag], [])
                found[held.name] = held._replace(tags=held.tags | {tag})
            for name in filter(None, (volume.pool, handle.name)):  # 7.0.0 lets pools activate too
                await group.skip_activation(name)
            await _sort_snapshots(handle, group, found)
            await group.retag(
                handle.name, handle.new_tags, []
            )  # last, since it means that all is done
    if volume.pool and not holds:
        await activation.deactivate(handle)


async def _sort_snapshots(handle: VolumeHandle, group: Group, found: Found) -> None:
    """Rename those of version 7.0, and delete those of backups: no backup continues from them."""
    for each in list(found.values()):
        if not each.name.startswith(handle.name) or each.kind != "thin":
            continue
        suffix = each.name[len(handle.name) :]
        if re.fullmatch(r"_one_backup(_[0-9]+)?", suffix):
            await allocation.remove(handle, group, found, [each])
        elif match := re.fullmatch(r"_s([0-9]+)", suffix):
            if (name := old_snapshot_names(handle.name, int(match[1]))[0]) not in found:
                await group.rename(each.name, name)
