"""The operations of a storage backend on the data of one disk or image."""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol import Location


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

    async def settle(self) -> None:
        """Clean up after an interrupted operation: delete its temporary data, and make its
        completed changes durable.
        """
