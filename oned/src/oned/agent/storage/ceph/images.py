"""Imports, creates and deletes images in a Ceph pool.

``work`` has the same arguments as for image files, plus the RBD image as ``volume``. The file at
``path`` is only for staging.
"""

from __future__ import annotations

from typing import cast

from oned.agent.errors import Failed, Superseded
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Import, Remove, Result, Work
from oned.agent.storage.ceph.rbd import RbdImage
from oned.agent.storage.files import images


async def import_file(attempt: Attempt, work: Work) -> Result:
    """Create an RBD image from a user's file or URL, and report its format and size."""
    image = RbdImage(attempt, work["volume"])
    path = work["path"]

    async def write(new: str) -> None:
        """Fetch the user's file to the staging path, and copy it into the new RBD image ``new``."""
        if not attempt.noted("image"):  # Without the journal, a staged file's format is unknown.
            await attempt.system.remove(path)
        staged = await images.import_file(attempt, cast("Import", work))
        await attempt.say(f"Writing {image.name}")
        await image.cluster.create(new, max(staged["size_mb"], 1))
        await image.cluster.upload(path, staged["format"], new)

    try:
        await image.publish(write)
    except (Failed, Superseded):
        await attempt.system.remove(path)
        raise
    await images.remove(attempt, Remove(action="remove", path=path))
    return {"outcome": "done", "format": "raw", "size_mb": await image.cluster.size_mb(image.name)}


async def create(attempt: Attempt, work: Work) -> Result:
    """Create an empty RBD image or a clone, unless it exists, and report its format and size."""
    await RbdImage(attempt, work["volume"]).create(work["disk"], work["path"])
    return {"outcome": "done", "format": "raw", "size_mb": work["disk"]["size_mb"]}


async def remove(attempt: Attempt, work: Work) -> Result:
    """Delete the RBD image with its snapshots, and its staging file.

    An RBD image with another owner stays. One with snapshots that the zone's database lacks is
    renamed instead.
    """
    await RbdImage(attempt, work["volume"]).delete()
    return await images.remove(attempt, Remove(action="remove", path=work["path"]))
