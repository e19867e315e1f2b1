"""What faults and runs can do with three zones."""

import random
from functools import partial
from pathlib import Path

from oned.model.federation.membership import Role
from proof.sim import faults
from proof.sim.clients import Crowd
from proof.sim.federation.administrator import Administrator
from proof.sim.federation.archive import Archive
from proof.sim.federation.copies import Origin
from proof.sim.federation.judge import Judge, position
from proof.sim.federation.users import Person
from proof.sim.federation.world import ZONES, Sites, ZoneWorld
from proof.sim.trial import CONVERGE_SECONDS, RETRY_SECONDS, Trial
from proof.sim.world import SESSION

STRANDED_SECONDS = 12.0
"""Zones that can come to know each other have done so by then: two probes."""

COPIES_MAX = 4
"""The restores and standbys of a seed. With more, few recoveries would reach their end."""

_SIZES = ((1, 1, 1), (3, 1, 1), (1, 3, 1), (1, 1, 1), (3, 3, 1), (1, 1, 3), (1, 1, 1), (3, 3, 3))
"""The servers of each zone, by seed."""


class FederationTrial(Trial):
    """The trial of all zones. Its world, the first master's, also outlives that zone.

    Attributes:
        zones: those that the administrator takes for the three zones now.
        trials: of each zone that there has been.
        backups: the zones and entries that were restored.
    """

    world: ZoneWorld

    def __init__(self, seed: int, directory: Path, *, tells: bool) -> None:
        self.sites = sites = Sites(seed, directory, tells)
        self.zones = sites.zones
        for place, size in enumerate(_SIZES[seed % len(_SIZES)]):
            self.zones.append(ZoneWorld(sites, place, "abc"[place], size))
        super().__init__(self.zones[0])
        self.rules = Judge(sites)
        self.administrator = Administrator(sites, self.crowd.caller, self.rules)
        self.trials: dict[ZoneWorld, Trial] = {}
        self.backups: list[tuple[ZoneWorld, int]] = []
        for zone in self.zones:
            self._watch(zone)

    def _watch(self, zone: ZoneWorld) -> None:
        trial = self.trials[zone] = Trial(zone)
        trial.crowd = Crowd(zone, SESSION, after=1000 * zone.number)  # Clients name documents.
        faults.set_clocks(trial)
        self.rules.watch(zone)

    def person(self, name: str) -> Person:
        return Person(self.world, self.crowd.caller, self.rules, self.world.chance(name))

    def a_slave(self, chance: random.Random) -> ZoneWorld:
        return chance.choice([it for it in self.zones if it.membership.is_slave] or self.zones)

    def a_master(self, chance: random.Random) -> ZoneWorld:
        masters = [it for it in self.zones if it.membership.role is Role.MASTER]
        return chance.choice(masters or self.zones)

    @property
    def is_formed(self) -> bool:
        """Whether all zones have joined once. Until then, the first master keeps its role."""
        return all(each.membership.credentials for each in self.zones)

    def administer(self, zone: ZoneWorld, method: str, *arguments: object) -> None:
        """Send a call once all zones have joined, and ignore the response."""
        if self.is_formed:
            self.crowd.beside(partial(self.administrator.call, zone, method, *arguments))

    def promote(self, zone: ZoneWorld, *, force: bool) -> None:
        if self.is_formed:
            self.crowd.beside(partial(self.administrator.promote, zone, force))

    @property
    def may_copy(self) -> bool:
        return self.is_formed and self.is_hostile and len(self.trials) < ZONES + COPIES_MAX

    def restore(self, source: ZoneWorld, index: int, *, has_former: bool, rolls_back: bool) -> None:
        """Stop a zone and its standbys, and start it from what ``source`` had after an entry."""
        old = self.zones[source.place]
        old.note(f"zone {old} is restored to {index} of {source}: {has_former=} {rolls_back=}")
        self.backups.append((source, index))
        for each in self.sites.alive:
            if each.place == old.place:
                self.shut_down(each)
        origin = Origin(source.backup(index), old.tables if has_former else None, rolls_back)
        new = ZoneWorld(self.sites, old.place, old.prefix, len(old.machines), origin)
        if has_former:
            self.rules.certificates.inherit(new, old)
        self._watch(new)
        self.put_in_place(new)

    def add_standby(self, primary: ZoneWorld, archive: Archive, servers: int) -> ZoneWorld:
        prefix = f"{'abc'[primary.place]}{len(self.trials)}"
        origin = Origin(primary.backup(archive.end), follows=archive.position())
        standby = ZoneWorld(self.sites, primary.place, prefix, servers, origin, followed=archive)
        primary.note(f"zone {primary} has the standby {standby}")
        self._watch(standby)
        return standby

    def put_in_place(self, zone: ZoneWorld) -> None:
        self.trials[self.zones[zone.place]].crowd.stop()
        self.zones[zone.place] = zone
        self.rules.may_lose = True
        self.trials[zone].crowd.start(("allocation",))

    def shut_down(self, zone: ZoneWorld) -> None:
        self.trials[zone].crowd.stop()
        zone.shut_down()

    def cut_off(self, *zones: ZoneWorld) -> set[tuple[str, str]]:
        """Return the directions between each of these zones and all others."""
        pairs = {
            (near, far)
            for zone in zones
            for other in self.sites.alive
            if other is not zone
            for near in zone.machines
            for far in other.machines
        }
        return pairs | {(far, near) for near, far in pairs}

    def agree(self, *, all_zones: bool) -> None:
        """Wait until all zones, or those that are not out, have all records of one master."""
        agenda, began = self.world.agenda, self.world.agenda.now
        self.administrator.readmits = all_zones
        while reason := self._disagreement(self.zones if all_zones else self.rules.members()):
            self.administrator.has_waited = agenda.now > began + STRANDED_SECONDS
            if agenda.now > began + STRANDED_SECONDS + CONVERGE_SECONDS:
                found = "; ".join(f"{zone}: {position(zone)}" for zone in self.zones)
                self.world.rules.broken("healed zones converge", f"{reason}; {found}")
            self.world.run(RETRY_SECONDS)
        self.administrator.has_waited = False

    def _disagreement(self, zones: list[ZoneWorld]) -> str:
        if not set(zones) <= set(self.rules.members()):
            return "a zone is out"
        if len({position(zone) for zone in zones}) > 1:
            return "their positions differ"
        if zones and sum(zone.membership.writes_shared for zone in zones) != 1:
            return "they have no master"
        if any(zone.membership.promote_until for zone in zones):
            return "a zone asks for the master's role"
        return self.rules.differing_rights(zones)
