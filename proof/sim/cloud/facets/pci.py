"""A simulated host has the PCI devices of a dummy host."""

from oned.agent.facets.pci import ListDevices
from oned.agent.protocol.inventory import Device
from oned.controller.drivers.dummy import INVENTORY
from proof.sim.cloud.system import SimSystem


async def _devices() -> list[Device]:
    return INVENTORY["devices"]


def facet(_system: SimSystem) -> ListDevices:
    return _devices
