"""Marks OpenNebula's RBD images with their owner. No data is read or written."""

from __future__ import annotations

import re
from posixpath import split

from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.protocol import Location
from oned.agent.storage.rbd import OWNER, RbdImage


async def claim(attempt: Attempt, location: Location) -> None:
    """Take an image that has no owner, with the images that hold its older snapshots."""
    image = RbdImage(attempt, location)
    found, (pool, name) = await image.metadata(), split(image.name)
    if found is None:
        raise Failed(f"{image.name} is missing. Check with: rbd info {image.name}")
    if image.is_owned(found):
        return
    if OWNER in found:
        raise Failed(
            f"{image.name} belongs to another zone. If that no longer uses it, run:"
            f" rbd image-meta remove {image.name} {OWNER}"
        )
    # To revert, OpenNebula renames an image to NAME-0:1, after its snapshots, and clones one.
    renamed = re.compile(rf"{re.escape(name)}-([0-9]+)(:[0-9]+)*")
    matches = filter(None, map(renamed.fullmatch, await image.cluster.names(pool)))
    newest_first = sorted(matches, key=lambda it: int(it[1]), reverse=True)
    await image.adopt([f"{pool}/{it[0]}" for it in newest_first])
