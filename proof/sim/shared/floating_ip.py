"""The network of a floating IP, with the shipped probe on simulated ARP and hooks."""

import asyncio
from functools import partial
from typing import override

from oned.fitness.floating_ip import ROUND_SECONDS, FloatingIpProbe, Roles, Round
from oned.node import Node
from proof.sim.machine import Machine
from proof.sim.network import CLIENTS
from proof.sim.world import World

IP = "192.0.2.100"


class Lan:
    """Gives a floating IP to a world whose servers have not started yet.

    Attributes:
        sites: servers exchange frames only within a site. Those not named here share one.
        idle_hooks: the servers whose leader hook succeeds without adding the address.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self.sites: dict[str, str] = {}
        self.idle_hooks: set[str] = set()
        for machine in world.machines.values():
            machine.on_start = partial(self._add_probe, machine)

    def _add_probe(self, machine: Machine, node: Node) -> None:
        node.fitness.add(_Probe(self, machine, node))

    def holds(self, machine: Machine) -> bool:
        node = machine.node
        leads = node is not None and node.core.is_leading and node.core.serving
        return leads and machine.name not in self.idle_hooks

    def ask(self, asker: Machine) -> Round:
        """Return what a server notices in one round. A paused server's kernel still answers."""
        site = self.sites.get(asker.name)
        linked = [
            machine
            for machine, _ in self._world.nodes()
            if self.sites.get(machine.name) == site
            and self._world.network.passes(machine.name, CLIENTS)
        ]
        has_link = asker in linked
        peers = [machine for machine in linked if has_link and machine is not asker]
        return Round(
            mac=asker.name,
            holds=self.holds(asker),
            has_asked=has_link,
            answers=frozenset(peer.name for peer in peers if self.holds(peer)),
            askers=frozenset(peer.name for peer in peers if peer.limp or not peer.loop.paused),
        )


class _Probe(FloatingIpProbe):
    def __init__(self, lan: Lan, machine: Machine, node: Node) -> None:
        super().__init__(machine.name, {IP: "eth0"}, partial(_roles, node), machine.loop.time)
        self._ask = partial(lan.ask, machine)

    @override
    async def run(self) -> None:
        while True:
            await asyncio.sleep(ROUND_SECONDS)
            self.record(IP, self._ask())


def _roles(node: Node) -> Roles:
    core = node.core
    leader = core.configuration.get(core.leader_id)
    name = leader.name if leader and (core.serving or not core.is_leading) else ""
    return Roles(name, [member.name for member in core.configuration.members if member.voter])
