"""Checks that a disk is a link to its image exactly if the order says so, and renews that link."""

from __future__ import annotations

from posixpath import basename, dirname

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Machine, layer_names
from oned.agent.protocol.adoption import is_device
from oned.agent.storage.files.volume import data_path
from oned.agent.system import System


async def own_name(system: System, path: str) -> str:
    """Return a path with its directory resolved, but not its last part.

    Datastores are often symbolic links.
    """
    return f"{await system.real_path(dirname(path))}/{basename(path)}"


async def is_link(system: System, path: str) -> bool:
    return await system.real_path(path) != await own_name(system, path)


async def check(system: System, machine: Machine, disk: Disk) -> None:
    """Raise ``Failed`` if a disk's entry in the VM's directory is not of the kind that ``disk``
    describes.

    It must never link to a block device. Unless it is missing or a CD-ROM, it must link to its
    image if its ``kind`` is "link", and must not otherwise.
    """
    path = f"{machine['directory']}/{disk['name']}"
    source = disk["source"]
    if is_device(real := await system.real_path(path)):
        raise Failed(
            f"{path} should be a file, but is a link to {real}. Shut the guest down, and replace"
            " the link with a copy from qemu-img convert"
        )
    if source is None or disk.get("is_cdrom") or not await system.exists(path):
        return
    image = source["path"]
    names = (await own_name(system, image), await system.real_path(image))
    is_image = real in names or layer_names.disk_of(real) in names
    if disk.get("kind") == "link" and not is_image:
        raise Failed(
            f"{path} should be a link to the image {image}, but its data is in {real}. Shut the"
            " guest down, move the file that has the current data to the image's path, and link it"
        )
    if disk.get("kind") != "link" and is_image:
        raise Failed(
            f"{path} should be a copy, but is a link to the image {image}. Shut the guest down,"
            " and replace the link with a copy from qemu-img convert"
        )


async def renew(attempt: Attempt, machine: Machine, disk: Disk) -> None:
    """Point a disk's link directly at its image, atomically. A regular file is left alone.

    OpenNebula links to the image's top layer, whose name a later snapshot may get.
    """
    system = attempt.system
    link = f"{machine['directory']}/{disk['name']}"
    if await system.exists(link) and not await is_link(system, link):
        return  # the copy of a CD-ROM
    await attempt.check()
    await system.remove(temporary := f"{link}.part-link")
    await system.facet(VOLUMES).link(temporary, data_path(machine, disk))
    await files.rename(system, temporary, link)
