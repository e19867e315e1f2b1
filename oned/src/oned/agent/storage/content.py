"""The operations of a storage backend on the data of one disk or image.

A *capture* is a temporary snapshot or file with a running guest's disk as it was at one instant.
"""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import Protocol

from oned.agent.facets.backups import DiskFile
from oned.agent.protocol import Location
from oned.agent.storage.guest import Guest

EXPORT_SNAPSHOT = "export"
"""The name of the temporary snapshot from which a running guest's disk is copied to an image."""


class Capturable(Protocol):
    """A disk that is captured with others. A *checkpoint* is a snapshot or dirty bitmap of it."""

    @property
    def open_file(self) -> DiskFile | None:
        """The disk's file if a running guest has it open, so that libvirt's backup job must copy
        it; otherwise None.
        """

    @property
    def exports_checkpoint(self) -> bool:
        """Whether the disk is read through a checkpoint, so that even a full copy needs one."""

    async def add(self, name: str) -> None:
        """Create a checkpoint with this name."""

    async def remove(self, name: str) -> None:
        """Delete the checkpoint with this name."""


class Content(Protocol):
    """A volume and its snapshots. Each method can be killed anywhere and called again.

    Snapshots do not depend on each other, and can be deleted in any order. Only the zone's tables
    know their tree.
    """

    async def size_mb(self) -> int:
        """Return the size that a guest sees."""

    async def grow(self, size_mb: int) -> None:
        """Grow the volume if it is smaller. A guest that has it open sees the new size."""

    async def snapshots(self) -> list[int]:
        """List the complete snapshots, in ascending order."""

    async def create_snapshot(self, number: int) -> None:
        """Create snapshot ``number`` of the present content.

        A running guest may be writing to the disk.
        """

    async def revert(self, number: int) -> None:
        """Give a volume that no guest has open the content and size of a snapshot."""

    async def delete_snapshot(self, number: int) -> None:
        """Delete a snapshot, if it exists."""

    async def export(self, image: Location, snapshot: int | None) -> None:
        """Copy a snapshot, or for None the present content, to the new standalone ``image``.

        A running guest may be writing to the disk.
        """

    def capturing(self, guest: Guest) -> AbstractAsyncContextManager[tuple[Capturable, str]]:
        """Yield a running guest's disk, and the path to which QEMU is to copy it.

        The path is "" if ``EXPORT_SNAPSHOT`` captures the disk instead. Any lock that the capture
        needs is held during the block, so that a paused guest never waits for one.
        """

    async def export_captured(self, image: Location) -> None:
        """Create the standalone ``image`` from the capture, and delete the capture.

        An existing image is kept. Raises ``Failed`` if both are missing.
        """

    async def settle(self) -> None:
        """Clean up after an interrupted operation: delete its temporary data, and make its
        completed changes durable.
        """
