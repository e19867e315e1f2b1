"""What all faults have in common."""

from __future__ import annotations

import random
from typing import ClassVar

from lab.zonelab.zone import Zone


class Fault:
    """One fault at a time. ``start`` returns a description of what it did."""

    name: ClassVar[str]
    needs_machine: ClassVar[bool] = False
    needs_mariadb: ClassVar[bool] = False
    needs_cables: ClassVar[bool] = False

    def __init__(self, zone: Zone, random: random.Random) -> None:
        self.zone, self.random = zone, random

    async def start(self) -> str:
        raise NotImplementedError

    def release(self) -> None:
        """End what ``Zone.heal`` does not know of."""

    async def stop(self) -> None:
        self.release()
        await self.zone.heal()

    def some(self, count: int) -> list[str]:
        return self.random.sample(self.zone.names, count)

    async def leader(self) -> str:
        """The leader, or anybody when nobody leads."""
        return await self.zone.leader() or self.some(1)[0]

    @property
    def minority(self) -> int:
        return (len(self.zone.names) - 1) // 2
