"""Checks that a file is what an order takes it for, before it is overwritten or deleted.

The database can be wrong, above all an imported or a restored one.
"""

from __future__ import annotations

from posixpath import split

from oned.agent.errors import Failed
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Location, Machine
from oned.agent.storage import disks
from oned.agent.storage.files import snapshot_files
from oned.agent.system import System


async def require_kind(system: System, machine: Machine, disk: Disk) -> None:
    """A write to this disk must reach its own file, or the image that it uses in place."""
    path = f"{machine['directory']}/{disk['name']}"
    if not (disk["source"] and disk.get("kind") == "link"):
        await require_own(system, path)
    elif await system.exists(path):
        await require_link(system, path)
        image = disk["source"]["path"]
        found = await system.real_path(path)
        if found != await system.real_path(image):
            raise Failed(f"{path} is a link to {found}, but the VM's disk is the image {image}")


async def require_own(system: System, path: str) -> None:
    """Neither a disk nor its snapshots may be a link to other data."""
    directory, name = split(path)
    own = f"{await system.real_path(directory)}/{name}"
    for link in (path, snapshot_files.directory(path)):
        found = await system.real_path(link)
        if found != own and not _is_within(found, snapshot_files.directory(own)):
            raise Failed(
                f"{link} is a link to {found}, which is not this disk's to change."
                " Replace the link with a copy"
            )


async def require_link(system: System, path: str) -> None:
    """Where the link to an image belongs, a file may be the only copy of a guest's data."""
    if await system.exists(path) and not await system.facet(VOLUMES).is_link(path):
        raise Failed(
            f"{path} should be a link to an image, but is a file with data of its own."
            " Move it out of the VM's directory, and try again"
        )


async def require_savable(system: System, path: str, disk_format: str, image: Location) -> None:
    """Raise ``Failed`` unless a disk can safely replace its persistent image."""
    await require_own(system, path)
    if disk_format == "qcow2":
        if backing := (await system.facet(DISK_FILES).describe(path, disk_format)).backing:
            raise Failed(
                f"{path} has only the changes to {backing}, so it cannot replace its image."
                f" Run on the host, and try again: qemu-img rebase -f qcow2 -b '' {path}"
            )
    if not image["host"]:
        if not await system.exists(image["path"]):
            raise Failed(
                f"{image['path']} is missing. Mount its datastore; if the file is lost, create an"
                " empty one"
            )
        await disks.require_unused(system, await system.real_path(image["path"]))


async def require_no_layer(system: System, path: str, disk: str) -> None:
    """A qcow2 file must not depend on this disk or its snapshots, as OpenNebula's layers do."""
    try:
        backing = (await system.facet(DISK_FILES).describe(path, "qcow2")).backing
    except Failed:
        return  # It is missing or damaged, and must not block the way to a sound state.
    snapshots = await system.real_path(snapshot_files.directory(disk))
    if found := backing and await system.real_path(backing):
        if found == await system.real_path(disk) or _is_within(found, snapshots):
            raise Failed(
                f"{path} has only the changes to {backing}. Run on the host, for it and each"
                f" such file in {snapshots}: qemu-img rebase -f qcow2 -b '' {path}"
            )


def _is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")
