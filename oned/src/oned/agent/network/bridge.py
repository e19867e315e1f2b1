"""The two kinds of bridges. libvirt adds and removes their taps."""

from __future__ import annotations

from collections.abc import Sequence

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.bridges import BRIDGES
from oned.agent.protocol.links import filter_port, switch_port
from oned.agent.system import Lock


class LinuxBridge:
    """Each method inspects first. Programs inherit ``lock``."""

    IS_SWITCH = False
    FILTER = "nft"
    """The program that applies security groups."""

    def __init__(self, attempt: Attempt, name: str, lock: Lock) -> None:
        self.attempt = attempt
        self.name = name
        self.lock = lock
        self.host = attempt.system.facet(BRIDGES)

    async def create(self, _options: Sequence[str], /) -> None:
        if not await self.host.inspect(self.name):
            try:
                await self.host.create_bridge(self.name, self.lock)
            except Failed:
                if not await self.host.inspect(self.name):  # or another boot was faster
                    raise
        found = await self.host.inspect(self.name)
        if not found or found.kind != "bridge":
            raise Failed(
                f"{self.name} is not a Linux bridge. Set another BRIDGE with: onevnet update"
            )
        await self.bring_up(self.name)

    async def delete(self) -> None:
        if await self.host.inspect(self.name):
            await self.host.delete(self.name, self.lock)

    async def ports(self) -> list[str]:
        return await self.host.ports(self.name)

    async def add(self, port: str) -> None:
        await self.host.set_master(port, self.name, self.lock)

    async def remove(self, port: str) -> None:
        await self.host.set_master(port, "", self.lock)

    async def bring_up(self, name: str) -> None:
        if (found := await self.host.inspect(name)) and not found.is_up:
            await self.host.set_up(name, self.lock)

    async def set_mtu(self, name: str, mtu: int, *, may_lower: bool) -> None:
        found = await self.host.inspect(name)
        if found and (mtu > found.mtu or (may_lower and mtu < found.mtu)):
            try:
                await self.host.set_mtu(name, mtu, self.lock)
            except Failed:
                if await self.host.inspect(name):  # or its guest has just stopped
                    raise


class OpenVSwitch(LinuxBridge):
    """An Open vSwitch bridge. Its database survives a reboot, so a port may lack its interface."""

    IS_SWITCH = True
    FILTER = "ovs-ofctl"

    async def create(self, options: Sequence[str], /) -> None:
        if (found := await self.host.inspect(self.name)) and found.kind == "bridge":
            raise Failed(f"{self.name} is a Linux bridge. Set another BRIDGE with: onevnet update")
        await self.host.create_switch(self.name, options, self.lock)
        if not await self.host.inspect(self.name):
            raise Failed(
                f"Open vSwitch could not create {self.name}. Run on the host: sudo ovs-vsctl show"
            )

    async def delete(self) -> None:
        await self.host.delete_switch(self.name, self.lock)

    async def ports(self) -> list[str]:
        if not (found := await self.host.inspect(self.name)) or found.kind == "bridge":
            return []
        return [it for it in await self.host.switch_ports(self.name) if await self._exists(it)]

    async def _exists(self, port: str) -> bool:
        """Bonds and patch ports never have an interface. Those of a filter count with its tap."""
        if port in (switch_port(tap := port.rpartition("+")[0]), filter_port(tap)):
            return False
        return not port.startswith("one-") or bool(await self.host.inspect(port))

    async def add(self, port: str) -> None:
        await self.host.add_port(self.name, port, self.lock)

    async def remove(self, port: str) -> None:
        await self.host.remove_port(port, self.lock)
