"""Adopts OpenNebula's logical volumes, by tagging them with their owner and holder.

Nothing that a guest uses is deactivated.
"""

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
    """Tag a VM's volume with its owner, and with this host as holder unless the VM is stopped or
    undeployed.

    This also turns off activation at boot, renames OpenNebula's snapshots, and deletes those of its
    backups. ``link`` is the disk's path in the VM's directory. ``is_shared`` means that the volume
    is a CD-ROM's image. Such a volume outside a thin pool is only checked, because a separate order
    adopts the image.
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
    """Tag an image's volume with its owner, turn off its activation at boot, and deactivate it here
    if it is thin.

    OpenNebula's snapshots are renamed, and those of its backups deleted. No VM may be writing to
    the image.
    """
    await _mark(handle, _require(handle, await handle.read()), holds=False)


def _require(handle: VolumeHandle, listing: Found) -> Lv:
    """Return the volume. Raise ``Failed`` if it is missing, or has another owner or holder."""
    if (volume := listing.get(handle.name)) is None or volume.kind == "pool":
        raise Failed(f"{handle.path} is missing. Check with: lvs {handle.group_name}")
    if not handle.is_owned(volume) and (owners := tags.named(volume, tags.OWNER)):
        raise Failed(
            f"{handle.path} belongs to another zone. If that no longer uses it, remove its tags"
            f" that begin with onezone, as in: lvchange --deltag {owners[0]} {handle.path}"
        )
    holding.require_available(handle, listing, volume)
    return volume


async def _check_use(handle: VolumeHandle, machine: Machine, link: str, volume: Lv) -> None:
    """Raise ``Failed`` if the disk's link leads elsewhere, or a running guest lacks the volume.

    The volume's name comes from the database, which may be wrong.
    """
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
    """Tag a volume with its owner, and turn off its activation at boot, unless it has those tags
    already.

    OpenNebula's snapshots are renamed, and those of its backups deleted. With ``holds``, this host
    becomes the holder. Otherwise a thin volume is deactivated here.
    """
    if not volume.tags.issuperset(handle.new_tags):
        async with handle.locked() as (group, listing):
            volume = _require(handle, listing)
            if holds and not holding.is_held(handle, listing, volume):
                # Not with ``hold``, which would take the active devices for outdated ones.
                held = holding.unit(listing, volume)
                tag = tags.HOST + group.host
                await group.retag(held.name, [tag], [])
                listing[held.name] = held._replace(tags=held.tags | {tag})
            for name in filter(None, (volume.pool, handle.name)):  # 7.0.0 lets pools activate too
                await group.skip_activation(name)
            await _sort_snapshots(handle, group, listing)
            await group.retag(
                handle.name, handle.new_tags, []
            )  # These tags come last, because they mean that the adoption is complete.
    if volume.pool and not holds:
        await activation.deactivate(handle)


async def _sort_snapshots(handle: VolumeHandle, group: Group, listing: Found) -> None:
    """Rename a volume's snapshots from OpenNebula 7.0's scheme to OneZone's, and delete those taken
    for backups.

    OneZone's backups never build on such a snapshot.
    """
    for snapshot in list(listing.values()):
        if not snapshot.name.startswith(handle.name) or snapshot.kind != "thin":
            continue
        suffix = snapshot.name[len(handle.name) :]
        if re.fullmatch(r"_one_backup(_[0-9]+)?", suffix):
            await allocation.remove(handle, group, listing, [snapshot])
        elif match := re.fullmatch(r"_s([0-9]+)", suffix):
            if (name := old_snapshot_names(handle.name, int(match[1]))[0]) not in listing:
                await group.rename(snapshot.name, name)
