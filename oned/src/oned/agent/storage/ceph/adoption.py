"""Marks OpenNebula's RBD images with their owner, and takes its checkpoints out of Ceph."""

from __future__ import annotations

import re
from posixpath import split

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.checkpoints import CHECKPOINTS
from oned.agent.protocol import CHECKPOINT, Location
from oned.agent.storage import disks
from oned.agent.storage.ceph.rbd import OWNER, RbdImage
from oned.agent.storage.files.adoption import write_lock


async def claim(attempt: Attempt, location: Location) -> None:
    """Store the owner (the zone, and the VM or image) in the metadata of an RBD image that
    OpenNebula created.

    Also store the names of the RBD images in which OpenNebula's reverts left its older snapshots.
    Do nothing if it has the right owner already. Raises ``Failed`` if it is missing or has another
    owner.
    """
    image = RbdImage(attempt, location)
    metadata = await image.metadata()
    pool, name = split(image.name)
    if metadata is None:
        raise Failed(f"{image.name} is missing. Check with: rbd info {image.name}")
    if image.is_owned(metadata):
        return
    if OWNER in metadata:
        raise Failed(
            f"{image.name} belongs to another zone. If that no longer uses it, run:"
            f" rbd image-meta remove {image.name} {OWNER}"
        )
    # To revert, OpenNebula renames an image to NAME-0:1, after its snapshots, and clones one.
    renamed = re.compile(rf"{re.escape(name)}-([0-9]+)(:[0-9]+)*")
    matches = filter(None, map(renamed.fullmatch, await image.cluster.names(pool)))
    newest_first = sorted(matches, key=lambda match: int(match[1]), reverse=True)
    await image.adopt([f"{pool}/{match[0]}" for match in newest_first])


async def move_checkpoint(attempt: Attempt, volume: Location, directory: str) -> None:
    """Move a guest's saved memory from an RBD image, if it exists, to a file in ``directory``."""
    system = attempt.system
    image = RbdImage(attempt, volume)
    path = f"{directory}/{CHECKPOINT}"
    checkpoints = system.facet(CHECKPOINTS)

    async def write(temporary: str) -> None:
        """Export the image to ``temporary``.

        Raise ``Failed`` unless it is complete saved memory.
        """
        size_mb = await image.cluster.size_mb(image.name)
        async with write_lock.taken(attempt, directory, size_mb, f"export {image.name}"):
            await attempt.say(f"Copying the guest's memory from {image.name}")
            await image.cluster.export(image.name, temporary)
        if not await checkpoints.is_complete(temporary):
            raise Failed(f"{image.name} is no checkpoint. To go on without it, rename it with rbd")

    # OpenNebula deletes its file only once the image is complete.
    if not (await disks.is_published(system, path) and await checkpoints.is_complete(path)):
        if await image.metadata() is None:
            return
        await disks.publish(attempt, disks.local(path), write)
    await attempt.check()
    await attempt.interruptible(image.cluster.remove(image.name))
