"""Turns the qcow2 file into which QEMU has captured a running guest's disk into an image file."""

from __future__ import annotations

from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.trees import TREES
from oned.agent.protocol import Location
from oned.agent.storage import disks

SUFFIX = ".part-captured"
"""Appended to a disk's path to name its capture, which is thus deleted like an unfinished copy."""

LOST = "The captured disks are gone, as after a host failure. Copy the VM again"


async def to_file(attempt: Attempt, path: str, image: Location, disk_format: str) -> None:
    """Create the file ``image`` in ``disk_format`` from the capture at ``path``, unless it exists.

    This may leave a temporary file whose name begins with ``path``. Raises ``Failed`` if the
    capture is missing.
    """
    system = attempt.system
    host = image["host"]
    directory = dirname(image["path"])

    async def write(target: str) -> None:
        """Convert or copy the capture to ``target`` on the image's host."""
        await attempt.say(f"Copying {path.removesuffix(SUFFIX)} to {directory}")
        source = path
        if disk_format != "qcow2":
            source = f"{path}.{disk_format}" if host else target
            await system.facet(BACKUPS).flatten([path], source, disk_format, attempt.lock)
        if source != target:
            await system.copy(disks.local(source), Location(host=host, path=target), attempt.lock)

    if await system.exists(image["path"], host):
        await system.sync(directory, host)
    elif await system.exists(path):
        await system.facet(TREES).make_directory(directory, host)
        await disks.publish(attempt, image, write)
    else:
        raise Failed(LOST)
