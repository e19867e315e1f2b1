"""Checks that a disk file is of the expected kind, before it is overwritten or deleted.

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
    """Raise ``Failed`` if a disk's entry in the VM's directory is not of the kind that ``disk``
    describes.

    For an image that is used in place, the entry must be a link to that image. Any other disk must
    not be a link to other data. A missing disk passes.
    """
    path = f"{machine['directory']}/{disk['name']}"
    if not (disk["source"] and disk.get("kind") == "link"):
        await require_own(system, path)
    elif await system.exists(path):
        await require_link(system, path)
        image = disk["source"]["path"]
        target = await system.real_path(path)
        if target != await system.real_path(image):
            raise Failed(f"{path} is a link to {target}, but the VM's disk is the image {image}")


async def require_own(system: System, path: str) -> None:
    """Raise ``Failed`` if a disk, or its directory of snapshots, is a link to other data."""
    directory, name = split(path)
    own = f"{await system.real_path(directory)}/{name}"
    for link in (path, snapshot_files.directory(path)):
        target = await system.real_path(link)
        if target != own and not _is_within(target, snapshot_files.directory(own)):
            raise Failed(
                f"{link} is a link to {target}, which is not this disk's to change."
                " Replace the link with a copy"
            )


async def require_link(system: System, path: str) -> None:
    """Raise ``Failed`` if ``path`` exists and is not a symbolic link.

    A file in place of the link to an image may be the only copy of a guest's data.
    """
    if await system.exists(path) and not await system.facet(VOLUMES).is_link(path):
        raise Failed(
            f"{path} should be a link to an image, but is a file with data of its own."
            " Move it out of the VM's directory, and try again"
        )


async def require_savable(system: System, path: str, disk_format: str, image: Location) -> None:
    """Raise ``Failed`` unless the disk at ``path`` can safely replace its persistent ``image``.

    The disk must not be a link to other data, or have a backing file. An image on this host must
    exist and be unused.
    """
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
    """Raise ``Failed`` if the qcow2 file ``path`` is backed by the file ``disk`` or one of its
    snapshots.

    That is the case in a snapshot chain from OpenNebula that was not converted. A missing or
    damaged file passes.
    """
    try:
        backing = (await system.facet(DISK_FILES).describe(path, "qcow2")).backing
    except Failed:
        return  # It is missing or damaged, and must not block the way to a sound state.
    snapshots = await system.real_path(snapshot_files.directory(disk))
    if real_backing := backing and await system.real_path(backing):
        if real_backing == await system.real_path(disk) or _is_within(real_backing, snapshots):
            raise Failed(
                f"{path} has only the changes to {backing}. Run on the host, for it and each"
                f" such file in {snapshots}: qemu-img rebase -f qcow2 -b '' {path}"
            )


def _is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")
