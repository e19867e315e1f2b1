"""Manages a Linux bridge or an Open vSwitch bridge. libvirt adds and removes the taps of guests."""

from __future__ import annotations

from collections.abc import Sequence

from oned.agent.errors import Failed
from oned.agent.facets.bridges import BRIDGES
from oned.agent.findings.topology import Topology
from oned.agent.network.actor import Actor
from oned.agent.protocol.gateways import PORT_PREFIX
from oned.agent.protocol.links import filter_port, switch_port
from oned.agent.system import Lock


class LinuxBridge:
    """A Linux bridge. Each method can be repeated. Programs inherit ``lock``."""

    IS_SWITCH = False
    FILTER = "nft"
    """The program that applies security groups."""

    def __init__(self, attempt: Actor, name: str, lock: Lock) -> None:
        self.attempt = attempt
        self.name = name
        self.lock = lock
        self.host = attempt.system.facet(BRIDGES)

    async def create(self, _options: Sequence[str], /) -> None:
        """Create the bridge if it is missing, and bring it up.

        Raises ``Failed`` if another kind of interface has its name.
        """
        if not await self.host.inspect(self.name):
            try:
                await self.host.create_bridge(self.name, self.lock)
            except Failed:
                if not await self.host.inspect(self.name):  # or another boot was faster
                    raise
        interface = await self.host.inspect(self.name)
        if not interface or interface.kind != "bridge":
            raise Failed(
                f"{self.name} is not a Linux bridge. Set another BRIDGE with: onevnet update"
            )
        await self.bring_up(self.name)

    async def delete(self) -> None:
        """Delete the bridge, but never another kind of interface that has its name."""
        if (interface := await self.host.inspect(self.name)) and interface.kind == "bridge":
            await self.host.delete(self.name, self.lock)

    async def topology(self) -> Topology:
        """Read the current state of all the host's interfaces."""
        return Topology(await self.host.devices())

    async def host_use(self) -> str:
        """Describe an address or route of the host that depends on the bridge; "" if none does."""
        return (await self.topology()).use_of(self.name, await self.ports())

    async def ports(self) -> list[str]:
        return await self.host.ports(self.name)

    async def add(self, port: str) -> None:
        """Make the interface ``port`` a port of this bridge."""
        await self.host.set_master(port, self.name, self.lock)

    async def remove(self, port: str) -> None:
        """Detach the interface ``port`` from the bridge, without deleting it."""
        await self.host.set_master(port, "", self.lock)

    async def bring_up(self, name: str) -> None:
        """Bring the interface ``name`` up, if it exists and is down."""
        if (interface := await self.host.inspect(name)) and not interface.is_up:
            await self.host.set_up(name, self.lock)

    async def set_mtu(self, name: str, mtu: int, *, may_lower: bool) -> None:
        """Raise an interface's MTU, or with ``may_lower`` also lower it. Skip a missing one.

        ``name`` is the bridge or a port. The change stops where the host's own packets would be
        lost, which is reported as a line of progress.
        """
        interface = await self.host.inspect(name)
        if interface and (mtu > interface.mtu or (may_lower and mtu < interface.mtu)):
            safe = (await self.topology()).safe_mtu(self.name, await self.ports(), name, mtu)
            if safe != mtu:
                await self.attempt.say(f"The host needs an MTU of {safe} on {name}, not {mtu}")
            if safe == interface.mtu:
                return
            try:
                await self.host.set_mtu(name, safe, self.lock)
            except Failed:
                if await self.host.inspect(name):  # or its guest has just stopped
                    raise


class OpenVSwitch(LinuxBridge):
    """An Open vSwitch bridge. Its database survives a reboot, so a port may lack its interface."""

    IS_SWITCH = True
    FILTER = "ovs-ofctl"

    async def create(self, options: Sequence[str], /) -> None:
        """Create the bridge if it is missing, and set its options.

        Raises ``Failed`` if a Linux bridge has its name, or its interface does not appear.
        """
        if (interface := await self.host.inspect(self.name)) and interface.kind == "bridge":
            raise Failed(f"{self.name} is a Linux bridge. Set another BRIDGE with: onevnet update")
        await self.host.create_switch(self.name, options, self.lock)
        if not await self.host.inspect(self.name):
            raise Failed(
                f"Open vSwitch could not create {self.name}. Run on the host: sudo ovs-vsctl show"
            )

    async def delete(self) -> None:
        await self.host.delete_switch(self.name, self.lock)

    async def ports(self) -> list[str]:
        """Return the bridge's ports, except those of missing taps and of the firewall."""
        if not (interface := await self.host.inspect(self.name)) or interface.kind == "bridge":
            return []
        return [
            port for port in await self.host.switch_ports(self.name) if await self._exists(port)
        ]

    async def _exists(self, port: str) -> bool:
        """Return False for the port of a missing tap or a firewall's patch port, else True.

        Only taps and gateways' ports are looked up: bonds and patch ports have no interface.
        """
        if port in (switch_port(tap := port.rpartition("+")[0]), filter_port(tap)):
            return False
        return not port.startswith(("one-", PORT_PREFIX)) or bool(await self.host.inspect(port))

    async def add(self, port: str) -> None:
        await self.host.add_port(self.name, port, self.lock)

    async def remove(self, port: str) -> None:
        await self.host.remove_port(port, self.lock)
