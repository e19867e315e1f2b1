"""A zone whose servers run the shipped ``Federation``."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from typing_extensions import override

from oned import controller
from oned.api.dispatcher import Dispatcher
from oned.federation.port.service import FOLLOWED
from oned.model.federation import membership
from oned.model.federation.membership import Membership
from oned.node import Node, Settings
from oned.raft.timing import Options
from oned.raft.types import Term
from oned.transactions.feed import Feed
from proof.sim.federation.link import Port, Route
from proof.sim.ledger import Reference
from proof.sim.machine import Machine
from proof.sim.world import World

ZONES = 3


class Server(Machine):
    """A server that is wired as in ``oned.server.assembly``."""

    world: ZoneWorld

    @override
    def _release(self) -> type[Options]:
        return Options

    @override
    def _settings(self) -> Settings:
        """The other seeds test digests; here they would only take time."""
        return replace(super()._settings(), purge_interval=5.0, digest_pass_seconds=3600.0)

    @override
    def _wire(self, node: Node, dispatcher: Dispatcher) -> None:
        route = self.world.route
        port, cloud = Port(self, dispatcher, route), controller.Controller(dispatcher.changes, {})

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
        self.world.route.ports.pop(self.name, None)
        super().crash(power_lost=power_lost)


class ZoneWorld(World):
    """One of the zones, with a key of its own. The first one keeps the trace of all.

    Attributes:
        zones: all zones, including this one.
    """

    machine_type = Server

    def __init__(
        self, seed: int, servers: int, directory: Path, first: ZoneWorld | None, *, tells: bool
    ) -> None:
        self.zones: list[ZoneWorld] = first.zones if first else []
        self.route: Route = first.route if first else Route({})
        number = len(self.zones)
        self.prefix = "abc"[number]
        self.zones.append(self)
        super().__init__(seed * ZONES + number, servers, directory, tells=tells, beside=first)
        self.network.on_send = self._frame_sent
        key = directory / f"{self.prefix}.key"
        key.write_text(self.token(16))
        for machine in self.machines.values():
            machine.keys = [key]

    def _frame_sent(self, name: str, data: bytes) -> None:
        for zone in self.zones:
            zone.rules.frame_sent(name, data)

    @override
    def machine_at(self, address: str) -> Machine:
        name = address.removeprefix("http://").partition(":")[0]
        return next(zone.machines[name] for zone in self.zones if name in zone.machines)

    @override
    def note(self, text: str) -> None:
        World.note(self.zones[0], text)

    @property
    def tables(self) -> Reference:
        """What the zone has committed."""
        return self.rules.ledger.reference

    @property
    def membership(self) -> Membership:
        return membership.read(self.tables)

    @property
    def branch(self) -> str:
        """The history of shared rows that it follows; empty before it has joined."""
        epoch = self.membership.epoch
        return epoch.branch if epoch else ""
