"""What all faults have in common."""

import asyncio
import random
from collections.abc import Sequence
from signal import Signals
from typing import ClassVar

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from proof.scope import Scope


class Unmet(Exception):
    """The zone has not done what it must about a fault."""


class Fault:
    """One occurrence of a fault. ``start`` returns a description of what it did.

    Attributes:
        is_scoped: it comes in every scope, and hits ``victims``. Other faults choose their own.
        stops_process: the victims do not run.
        stops_disk: the victims cannot sync.
        sync_seconds: the longest sync that it causes.
    """

    name: ClassVar[str]
    is_scoped: ClassVar[bool] = True
    stops_process: ClassVar[bool] = False
    stops_disk: ClassVar[bool] = False
    needs_machine: ClassVar[bool] = False
    needs_mariadb: ClassVar[bool] = False
    needs_cables: ClassVar[bool] = False

    def __init__(self, zone: Zone, random: random.Random, scope: Scope | None = None) -> None:
        self.zone, self.random = zone, random
        self.scope = scope
        self.victims: list[str] = []
        self.sync_seconds = 0.0

    async def choose_victims(self) -> None:
        if self.scope:
            self.victims = self.scope.choose(self.zone.names, await self.zone.leader(), self.random)

    def signal(self, number: Signals) -> None:
        for victim in self.victims:
            self.zone.signal(victim, number)

    def afflict(self, trouble: Trouble, names: Sequence[str] = ()) -> None:
        """Give the same trouble to the machines of these servers, by default the victims."""
        self.sync_seconds = trouble.slow_ms / 1000
        for name in names or self.victims:
            self.zone.machines[name].suffer(trouble)

    async def restart(self) -> None:
        """Kill the victims at once, and start them again."""
        await asyncio.gather(*map(self.zone.kill, self.victims))
        for victim in self.victims:
            await self.zone.start(victim)

    async def start(self) -> str:
        raise NotImplementedError

    def release(self) -> None:
        """End what ``Zone.heal`` does not know of."""

    def some(self, count: int) -> list[str]:
        return self.random.sample(self.zone.names, count)

    async def leader(self) -> str:
        """The leader, or anybody when nobody leads."""
        return await self.zone.leader() or self.some(1)[0]
