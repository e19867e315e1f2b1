"""Hotplug on a simulated host."""

from dataclasses import dataclass
from xml.etree import ElementTree as ET

from oned.agent.errors import Failed
from oned.agent.facets.devices import Devices
from oned.agent.system import Lock
from proof.sim.cloud.domain import Domain, target_of
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem


@dataclass(frozen=True)
class _Devices:
    system: SimSystem

    async def domain_xml(self, uuid: str) -> str:
        self.system.host.require_libvirt()
        return self.system.host.domain(uuid).xml

    async def attach(self, uuid: str, xml: str, lock: Lock) -> None:
        host, device = self.system.host, ET.fromstring(xml)

        def plug() -> None:
            domain, target = host.domain(uuid), target_of(device)
            if target and target in map(target_of, domain.devices):
                raise Failed(f"target {target} already exists")
            if host.health.plugs_fail:
                host.fail("No more available PCI slots")
            disks = domain.open(device)
            host.require_unlocked(disks.values())
            domain.disks |= disks
            if device.tag == "memory":
                ET.SubElement(device, "alias", name=f"dimm{domain.counter}")
            domain.devices.append(device)
            domain.count_memory(device, 1)
            host.run_guest(domain)

        await self.system.virsh("attach-device", host.health.start_seconds, plug, lock)

    async def detach(self, uuid: str, xml: str, lock: Lock) -> None:
        host = self.system.host

        def release(domain: Domain, device: ET.Element) -> None:
            if host.is_running(domain) and device in list(domain.devices):
                host.run_guest(domain)
                domain.devices.remove(device)
                domain.count_memory(device, -1)
                domain.disks.pop(target_of(device), None)
                host.observer.released(domain)

        def ask() -> None:
            domain = host.domain(uuid)
            device = domain.device(target_of(ET.fromstring(xml)))
            if host.health.unplugs_are_ignored:
                host.observer.failed()
            elif host.health.unplug_seconds:
                host.loop.call_later(host.health.unplug_seconds, release, domain, device)
            else:
                release(domain, device)

        await self.system.virsh("detach-device", COMMAND_SECONDS, ask, lock)

    async def change_media(self, uuid: str, xml: str, lock: Lock) -> None:
        def change() -> None:
            domain, drive = self.system.host.domain(uuid), ET.fromstring(xml)
            domain.open(drive)
            domain.device(target_of(drive))[:] = list(drive)

        await self.system.virsh("update-device", COMMAND_SECONDS, change, lock)


def facet(system: SimSystem) -> Devices:
    return _Devices(system)
