"""Resizing and limiting a domain on a simulated host."""

from collections.abc import Callable
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.tuning import Tuning
from oned.agent.protocol.devices import Bandwidth
from oned.agent.system import Lock
from proof.sim.cloud.domain import Domain, attribute
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Tuning:
    system: SimSystem

    async def set_vcpus(self, uuid: str, count: int, lock: Lock) -> None:
        def change(domain: Domain) -> None:
            if count > int(domain.node("vcpu").text or 0):
                raise Failed("requested vcpus is greater than max allowable vcpus")
            if self.system.host.health.plugs_fail:
                self.system.host.fail("failed to add the vCPU")
            domain.node("vcpu").set("current", str(count))

        await self._virsh("setvcpus", uuid, change, lock)

    async def set_balloon(self, uuid: str, memory_mb: int, lock: Lock) -> None:
        def change(domain: Domain) -> None:
            if memory_mb > int(domain.node("memory").text or 0):
                raise Failed("cannot set memory higher than max memory")
            domain.node("currentMemory").text = str(memory_mb)

        await self._virsh("setmem", uuid, change, lock)

    async def set_shares(self, uuid: str, shares: int, lock: Lock) -> None:
        def change(domain: Domain) -> None:
            domain.node("cputune/shares").text = str(shares)

        await self._virsh("schedinfo", uuid, change, lock)

    async def set_bandwidth(self, uuid: str, mac: str, limits: Bandwidth, lock: Lock) -> None:
        def change(domain: Domain) -> None:
            nic = next(
                (it for it in domain.devices if attribute(it, "mac", "address") == mac), None
            )
            if nic is None:
                self.system.host.fail(f"MAC address '{mac}' not found in domain")
            nic[:] = [child for child in nic if child.tag != "bandwidth"]
            parent = ET.SubElement(nic, "bandwidth")
            for direction, rates in limits.items():
                ET.SubElement(parent, direction, {key: str(it) for key, it in rates.items()})

        await self._virsh("domiftune", uuid, change, lock)

    async def _virsh(
        self, verb: str, uuid: str, change: Callable[[Domain], None], lock: Lock
    ) -> None:
        host = self.system.host

        def effect() -> None:
            change(host.domain(uuid))

        await self.system.virsh(verb, host.health.start_seconds, effect, lock)


def facet(system: SimSystem) -> Tuning:
    return _Tuning(system)
