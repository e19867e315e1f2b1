"""Size and snapshots of an RBD image, whether it is a VM's disk or an image of the zone."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.protocol import Location
from oned.agent.storage.guest import Guest
from oned.agent.storage.rbd import BASE, RbdImage

_EXPORT = "export"
"""The temporary snapshot from which a running guest's disk is copied."""


class RbdDisk:
    """Snapshots are named by their numbers, as in OpenNebula."""

    def __init__(self, attempt: Attempt, location: Location, guest: Guest | None = None) -> None:
        self._attempt, self._guest = attempt, guest
        self._image = RbdImage(attempt, location)
        self._name, self._cluster = self._image.name, self._image.cluster
        # With the name, because copies inherit metadata.
        self._reverting = f"onezone.reverting.{self._name}"

    async def require(self) -> dict[str, str]:
        """Return the metadata, or raise ``Failed``."""
        if (found := await self._image.metadata()) is None:
            raise Failed(f"{self._name} is missing")
        return found

    async def size_mb(self) -> int:
        return await self._cluster.size_mb(self._name)

    async def grow(self, size_mb: int) -> None:
        await self._prepare_change()
        await self._cluster.grow(self._name, size_mb)

    async def snapshots(self) -> list[int]:
        return sorted(map(int, filter(str.isdecimal, await self._cluster.snapshots(self._name))))

    async def create_snapshot(self, number: int) -> None:
        await self._snapshot(str(number))

    async def revert(self, number: int) -> None:
        """A rollback is not atomic. So it is recorded first, and finished before any other use."""
        await self.require()
        if number not in await self.snapshots():
            raise Failed(f"{self._name} has no snapshot {number}")
        await self._image.require_unused()
        await self._image.remove_snapshots(BASE)
        await self._attempt.check()
        await self._cluster.set_metadata(self._name, self._reverting, str(number))
        await self._finish_revert({self._reverting: str(number)})

    async def delete_snapshot(self, number: int) -> None:
        await self._finish_revert(await self.require())
        await self._image.remove_snapshots(str(number))

    async def export(self, image: Location, snapshot: int | None) -> None:
        await self._prepare_change()
        await RbdImage(self._attempt, image).publish(partial(self._copy, snapshot))
        await self._image.remove_snapshots(_EXPORT)

    async def settle(self) -> None:
        if self._guest:
            await self._guest.settle()
        await self._finish_revert(await self.require())
        await self._image.remove_snapshots(_EXPORT)

    async def _copy(self, snapshot: int | None, target: str) -> None:
        if snapshot is None:
            await self._image.remove_snapshots(_EXPORT)
            await self._snapshot(_EXPORT)
        source = f"{self._name}@{_EXPORT if snapshot is None else snapshot}"
        await self._attempt.say(f"Copying {source}")
        await self._cluster.copy(source, target)

    async def _snapshot(self, name: str) -> None:
        await self._prepare_change()
        if self._guest:
            async with self._guest.quiesced():
                await self._cluster.create_snapshot(f"{self._name}@{name}")
        else:
            await self._cluster.create_snapshot(f"{self._name}@{name}")

    async def _prepare_change(self) -> None:
        await self._finish_revert(await self.require())
        await self._attempt.check()

    async def _finish_revert(self, metadata: Mapping[str, str]) -> None:
        if number := metadata.get(self._reverting):
            await self._attempt.say(f"Reverting {self._name} to snapshot {number}")
            await self._attempt.check()
            await self._cluster.roll_back(f"{self._name}@{number}")
            await self._cluster.remove_metadata(self._name, self._reverting)
