"""What faults and runs can do with three zones."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

from oned.resources.federation.methods import TOKEN_SECONDS_MAX
from proof.linearizability import Outcome
from proof.sim.federation.judge import Judge, position
from proof.sim.federation.users import Person
from proof.sim.federation.world import ZONES, ZoneWorld
from proof.sim.trial import CONVERGE_SECONDS, RETRY_SECONDS, Trial
from proof.sim.world import SESSION

_SIZES = ((1, 1, 1), (3, 1, 1), (1, 3, 1), (1, 1, 1), (3, 3, 1), (1, 1, 3), (1, 1, 1), (3, 3, 3))
"""The servers of each zone, by seed."""


class FederationTrial(Trial):
    """The trial of the first zone, which is the first master.

    Attributes:
        trials: one for each zone, beginning with this one.
    """

    world: ZoneWorld

    def __init__(self, seed: int, directory: Path, *, tells: bool) -> None:
        size, *others = _SIZES[seed % len(_SIZES)]
        first = ZoneWorld(seed, size, directory, None, tells=tells)
        super().__init__(first)
        worlds = [ZoneWorld(seed, each, directory, first, tells=tells) for each in others]
        self.trials = [self, *map(Trial, worlds)]
        self.zones = first.zones
        self.rules = Judge(self.zones)

    def person(self, name: str) -> Person:
        return Person(self.world, self.crowd.caller, self.rules, self.world.chance(name))

    async def join(self, zone: ZoneWorld, after: float) -> None:
        """Do what an administrator does, and repeat each call until it succeeds."""
        await asyncio.sleep(after)
        token = await self._insist(self.world, "invite", zone.prefix, TOKEN_SECONDS_MAX)
        await self._insist(zone, "join", token, SESSION.partition(":")[2])

    async def _insist(self, zone: ZoneWorld, verb: str, *arguments: object) -> Any:
        while True:
            server = self.world.chance("joins").choice(list(zone.machines.values()))
            call = self.crowd.caller.call(server.endpoint, f"one.federation.{verb}", *arguments)
            if (answer := await call).outcome is Outcome.OK:
                return answer.value
            zone.note(f"zone {zone.prefix} cannot {verb}: {answer.text}")
            await asyncio.sleep(RETRY_SECONDS)

    def promote(self, zone: ZoneWorld, *, force: bool) -> None:
        """Ask for a promotion, unless it could undo a join or invalidate its token."""
        members = zone.tables.rows("SELECT 1 FROM federation_members")
        if len(members) == ZONES and all(each.branch for each in self.zones):
            self.rules.was_forced |= force
            self.trials[self.zones.index(zone)].ask("one.federation.promote", force)

    def cut_off(self, *zones: ZoneWorld) -> set[tuple[str, str]]:
        """Return the directions between each of these zones and all others."""
        pairs = {
            (near, far)
            for zone in zones
            for other in self.zones
            if other is not zone
            for near in zone.machines
            for far in other.machines
        }
        return pairs | {(far, near) for near, far in pairs}

    def agree(self) -> None:
        """Wait until all zones have all records of one master."""

        def is_agreed() -> bool:
            return (
                len({position(zone) for zone in self.zones}) == 1
                and sum(not zone.membership.is_slave for zone in self.zones) == 1
                and not any(zone.membership.promote_until for zone in self.zones)
            )

        end = self.world.agenda.now + CONVERGE_SECONDS
        while not is_agreed():
            if self.world.agenda.now > end:
                found = "; ".join(f"{zone.prefix}: {position(zone)}" for zone in self.zones)
                self.world.rules.broken("healed zones converge", found)
            self.world.run(RETRY_SECONDS)
