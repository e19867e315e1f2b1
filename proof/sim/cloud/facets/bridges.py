"""Bridges and uplinks on a simulated host. Its taps are those in the XML of its domains."""

from collections.abc import Sequence
from typing import Any

from oned.agent.errors import Failed
from oned.agent.facets.bridges import Bridges, Interface
from oned.agent.formats.ip_listing import Device
from oned.agent.protocol.links import Tags, Uplink
from oned.agent.system import Lock
from proof.sim.cloud.system import SimSystem


class _Bridges:
    def __init__(self, system: SimSystem) -> None:
        self._system, self._host = system, system.host

    async def inspect(self, name: str) -> Interface | None:
        return self._host.interfaces().get(name)

    async def addresses(self, name: str) -> list[str]:
        return ["192.0.2.1"] if name == "eth0" else []

    async def devices(self) -> dict[str, Device]:
        devices = {}
        for name, link in self._host.interfaces().items():
            addresses = await self.addresses(name)
            use = f"an address of the host ({addresses[0]})" if addresses else ""
            kind = "tun" if link.kind == "tap" else link.kind
            devices[name] = Device(kind, link.mtu, link.master, use=use)
        return devices

    async def ports(self, bridge: str) -> list[str]:
        return sorted(name for name, it in self._host.interfaces().items() if it.master == bridge)

    async def create_bridge(self, name: str, _lock: Lock) -> None:
        await self._create(name, "bridge")

    async def create_uplink(self, uplink: Uplink, _lock: Lock) -> None:
        await self._create(uplink["name"], uplink["kind"])

    async def set_master(self, name: str, bridge: str, _lock: Lock) -> None:
        await self._set(name, master=bridge)

    async def set_up(self, name: str, _lock: Lock) -> None:
        await self._set(name, is_up=True)

    async def set_mtu(self, name: str, mtu: int, _lock: Lock) -> None:
        await self._set(name, mtu=mtu)

    async def delete(self, name: str, _lock: Lock) -> None:
        await self._system.step(f"delete {name}")
        links = self._host.interfaces()
        links.pop(name, None)
        for port in await self.ports(name):
            links[port] = links[port]._replace(master="")

    switch_ports, delete_switch = ports, delete

    async def create_switch(self, name: str, _options: Sequence[str], _lock: Lock) -> None:
        if name not in self._host.interfaces():
            await self._create(name, "openvswitch")

    async def add_port(self, bridge: str, name: str, _lock: Lock) -> None:
        await self._set(name, master=bridge)

    async def reserve_port(self, bridge: str, tap: str, _lock: Lock) -> None:
        await self._system.step(f"reserve {tap}")
        self._host.switch.reserved[tap] = bridge

    async def remove_port(self, name: str, _lock: Lock) -> None:
        self._host.switch.reserved.pop(name, None)
        if name in self._host.interfaces():
            await self._set(name, master="")

    async def tag_port(self, name: str, tags: Tags, _lock: Lock) -> None:
        await self._system.step(f"tag {name}")
        self._host.port_vlans[name] = tags["vlan"]

    async def _create(self, name: str, kind: str) -> None:
        await self._system.step(f"create {name}")
        if name in (links := self._host.interfaces()):
            raise Failed("RTNETLINK answers: File exists")
        links[name] = Interface(kind, "", 1500, is_up=False)

    async def _set(self, name: str, **changes: Any) -> None:
        await self._system.step(f"configure {name}")
        if name not in (links := self._host.interfaces()):
            raise Failed(f'Cannot find device "{name}"')
        links[name] = links[name]._replace(**changes)


def facet(system: SimSystem) -> Bridges:
    return _Bridges(system)
