"""Actions that resize, snapshot and export disks, and change the snapshots of images.

They work on any storage backend, through ``Content``, the interface to the data and snapshots of
one disk or image.
"""

from __future__ import annotations

from typing import get_args

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.guests import machines
from oned.agent.protocol import Result
from oned.agent.protocol.disks import ChangeDisk, ChangeImage, Verb
from oned.agent.storage import disks
from oned.agent.storage.content import Content
from oned.agent.storage.files import allocation
from oned.agent.storage.guest import Guest


async def change_disk(attempt: Attempt, work: ChangeDisk) -> Result:
    """Resize or export a disk, or create, revert to or delete a snapshot, as ``work["action"]``
    says.

    The action ``settle-disk`` instead cleans up after an interrupted change, including an
    unfinished export to an image. Its result has the disk's size and snapshots.
    """
    action = work["action"]
    content = await _open(attempt, work)
    if action == "resize-disk":
        await content.grow(work["disk"]["size_mb"])
        try:
            await allocation.apply(attempt, work["machine"], work["disk"])
        except Failed as error:  # The disk has grown nevertheless.
            return {"outcome": "done", "warning": str(error)}
    elif action == "create-disk-snapshot":
        await content.create_snapshot(work["snapshot"])
    elif action == "revert-disk-snapshot":
        await content.revert(work["snapshot"])
    elif action == "delete-disk-snapshot":
        await content.delete_snapshot(work["snapshot"])
    elif action == "export-disk":
        await content.export(work["image"], work.get("snapshot"))
    else:
        if image := work.get("image"):
            await storage.backend(image).abandon_image(attempt, image)
        return await _settle(content)
    return {"outcome": "done"}


async def change_image(attempt: Attempt, work: ChangeImage) -> Result:
    """Revert an image to a snapshot, or delete snapshots of it.

    If a revert or deletion fails, clean up, and return a failed result with the image's size and
    remaining snapshots.
    """
    content = await storage.backend(work["image"]).open_image(
        attempt, work["image"], work["format"]
    )
    change = content.revert if work["action"] == "revert-image" else content.delete_snapshot
    try:
        for number in work["snapshots"]:
            await change(number)
    except Failed as error:
        return {**await _settle(content), "outcome": "failed", "message": str(error)}
    return {"outcome": "done"}


async def _settle(content: Content) -> Result:
    """Clean up after an interrupted change, and return a result with the size and snapshots."""
    await content.settle()
    details = {"snapshots": await content.snapshots()}
    return {"outcome": "done", "size_mb": await content.size_mb(), "details": details}


async def _open(attempt: Attempt, work: ChangeDisk) -> Content:
    """Return the ``Content`` of the order's disk.

    If a running guest uses the disk, changes go through libvirt.

    This checks whether the guest runs, because it may have stopped since the order was written. It
    also ends any disk copy or file system freeze that an interrupted attempt left in the guest.

    Raises:
        Failed: the order reverts a running guest's disk, or the disk cannot be changed safely.
    """
    system = attempt.system
    machine = work["machine"]
    guest = None
    if work["device"] and await machines.is_running(system, machine):
        if work["action"] == "revert-disk-snapshot":
            raise Failed(f"{machine['domain']} is running, so its disk cannot be reverted")
        if work["device"] in await system.facet(MIGRATIONS).drives(machine["uuid"]):
            guest = Guest(attempt, machine["uuid"], work["device"])
            await guest.settle()
    volume = storage.volume(attempt, machine, work["disk"])
    content = await volume.open(guest)
    if work["action"] not in ("export-disk", "settle-disk"):
        await volume.verify()
    return content


ACTIONS = {
    **dict.fromkeys(
        get_args(Verb),
        Action(change_disk, lambda work: storage.mounts(work["machine"], [work["disk"]])),
    ),
    **dict.fromkeys(
        ("revert-image", "delete-image-snapshots"),
        Action(change_image, lambda work: disks.mounts([work["image"]])),
    ),
}
