"""A zone whose servers run the shipped ``Federation``."""

from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import override

from oned import controller
from oned.api.dispatcher import Dispatcher
from oned.config.archive import ArchiveSettings
from oned.federation.port.service import FOLLOWED
from oned.model import activation
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.model.tables.entry import Change
from oned.node import Node, Settings
from oned.raft.timing import Options
from oned.raft.types import Member, Term
from oned.storage.store import BOOTSTRAP_INDEX
from oned.transactions.feed import Feed
from proof.sim.federation.archive import Archive, Follower
from proof.sim.federation.copies import Origin
from proof.sim.federation.link import Port, Route
from proof.sim.ledger import Reference
from proof.sim.machine import CONFIG, Machine
from proof.sim.world import World

ZONES = 3


class Server(Machine):
    """A server that is wired as in ``oned.server.assembly``."""

    world: ZoneWorld
    config = replace(CONFIG, archive=ArchiveSettings("/simulated"))

    @override
    def start(self) -> None:
        if not self.world.is_gone:
            super().start()

    @override
    def _release(self) -> type[Options]:
        return Options

    @override
    def _settings(self) -> Settings:
        """The other seeds test digests; here they would only take time."""
        return replace(super()._settings(), purge_interval=5.0, digest_pass_seconds=3600.0)

    @override
    def _wire(self, node: Node, dispatcher: Dispatcher) -> None:
        route = self.world.sites.route
        port, cloud = Port(self, dispatcher, route), controller.Controller(dispatcher.changes, {})
        dispatcher.changes.services.observed.federation = port.federation.report
        self._follower = Follower(node, dispatcher.changes, self.world.followed)

        def leading(term: Term) -> None:
            route.ports[self.name] = port
            cloud.leading(term)
            port.federation.leading(term)

        def following(term: Term) -> None:
            route.ports.pop(self.name, None)
            cloud.following(term)
            port.federation.following(term)

        node.observers.leading, node.observers.following = leading, following
        feed = Feed(lambda tables: setattr(node.store, "followed", tables))
        feed.subscribe(cloud.changed, controller.FOLLOWED)
        feed.subscribe(port.federation.changed, FOLLOWED)
        node.observers.changed = feed.applied

    @override
    def crash(self, *, power_lost: bool) -> None:
        if self.up:
            self.world.sites.route.ports.pop(self.name, None)
        super().crash(power_lost=power_lost)


@dataclass(slots=True)
class Sites:
    """What all zones share.

    Attributes:
        worlds: all that there have been. The first one keeps the trace of all.
        zones: those that the administrator takes for the three zones now.
    """

    seed: int
    directory: Path
    tells: bool
    route: Route = field(default_factory=Route)
    worlds: list[ZoneWorld] = field(default_factory=list)
    zones: list[ZoneWorld] = field(default_factory=list)
    machines: dict[str, Machine] = field(default_factory=dict)

    @property
    def alive(self) -> list[ZoneWorld]:
        """The zones, their standbys, and the zones that these have replaced."""
        return [each for each in self.worlds if not each.is_gone]

    def frame_sent(self, name: str, data: bytes) -> None:
        if machine := self.machines.get(name):
            assert isinstance(machine, Server)
            machine.world.rules.frame_sent(name, data)


class ZoneWorld(World):
    """A zone, from its creation or restore until it is gone.

    Args:
        sites: of the simulation.
        place: which of the three zones this is, or is a copy of. Each has a key of its own.
        prefix: of its servers' names. A restored zone has those of the zone that it replaces.
        servers: their number.
        origin: None for a new zone.
        followed: the archive of a standby's primary.

    Attributes:
        has_forgotten: it or a zone before it was restored without the former database.
    """

    machine_type = Server

    def __init__(
        self,
        sites: Sites,
        place: int,
        prefix: str,
        servers: int,
        origin: Origin | None = None,
        *,
        followed: Archive | None = None,
    ) -> None:
        self.sites, self.place, self.prefix = sites, place, prefix
        self.origin, self.followed, self.is_gone = origin, followed, False
        self.has_forgotten: bool = bool(
            origin and (not origin.former or sites.zones[place].has_forgotten)
        )
        self.number, first = len(sites.worlds), next(iter(sites.worlds), None)
        sites.worlds.append(self)
        seed = sites.seed * ZONES + place + (self.number << 32 if origin else 0)
        super().__init__(
            seed, servers, sites.directory / str(self.number), tells=sites.tells, beside=first
        )
        self.network.on_send = sites.frame_sent
        sites.machines |= self.machines
        self._first_content = self.machines[f"{prefix}-0"].disk.durable.content
        key = sites.directory / f"{place}.key"
        if origin is None:
            key.write_text(self.token(16))
        for machine in self.machines.values():
            machine.keys = [key]

    def __str__(self) -> str:
        return f"{self.prefix}#{self.number}" if self.origin else self.prefix

    @override
    def _first_change(self, members: tuple[Member, ...]) -> Change:
        if self.origin is None:
            return super()._first_change(members)
        now = int(self.clients.clock.wall(self.agenda.now))
        return self.origin.first_change(members, now, self.token)

    @override
    def machine_at(self, address: str) -> Machine:
        return self.sites.machines[address.removeprefix("http://").partition(":")[0]]

    @override
    def note(self, text: str) -> None:
        World.note(self.sites.worlds[0], text)

    def backup(self, index: int) -> Reference:
        """Return its tables as they were after this entry."""
        tables = Reference(self._first_content, BOOTSTRAP_INDEX)
        for data in self.rules.ledger.data[: index - BOOTSTRAP_INDEX]:
            tables.apply(data)
        return tables

    def shut_down(self) -> None:
        """Stop its servers, so that the end of a fault starts none."""
        self.is_gone = True
        for machine in self.machines.values():
            machine.crash(power_lost=True)

    def come_back(self) -> None:
        self.note(f"zone {self} comes back")
        self.is_gone = False
        for machine in self.machines.values():
            machine.resume()
            machine.start()

    @property
    def tables(self) -> Reference:
        """What the zone has committed."""
        return self.rules.ledger.reference

    @property
    def membership(self) -> Membership:
        return membership.read(self.tables)

    @property
    def has_moved(self) -> bool:
        """Whether it is a standby, or was restored on a standby's servers."""
        return self.prefix != self.sites.worlds[self.place].prefix

    @property
    def zone_id(self) -> int:
        return self.membership.zone_id

    @property
    def is_active(self) -> bool:
        return activation.phase(self.tables) is activation.Phase.ACTIVE

    @property
    def branch(self) -> str:
        """The history of shared rows that it follows; empty while it stands alone."""
        epoch = self.membership.epoch
        return epoch.branch if epoch else ""
