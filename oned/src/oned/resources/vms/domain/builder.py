"""Holds the XML of a libvirt domain while the modules of this package, its topics, build it."""

from dataclasses import dataclass
from functools import cached_property

from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.model.calls.call import Call
from oned.resources.hosts import Host
from oned.resources.vms.bus_addresses import Layout
from oned.resources.vms.domain.device_xml import Drive, add
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.model import Vm

_SPARE_SLOTS = range(30, 7, -1)


@dataclass(frozen=True)
class Domain:
    """The XML so far, and the facts that topics build it from."""

    call: Call
    vm: Vm
    host: Host
    machine: Machine
    drives: list[Drive]
    layout: Layout
    defaults: Defaults
    root: Node

    def node(self, path: str) -> Node:
        """Find or create the element at a path such as ``os/type``, which topics may share."""
        parent = self.root
        for tag in path.split("/"):
            child = next(parent.iterchildren(tag), None)
            parent = add(parent, tag) if child is None else child
        return parent

    def place_on_root_bus(self, device: Node) -> None:
        """Append an ``<address>`` with the highest free spare slot of PCI bus 0 to ``device``.

        Does nothing if no spare slot is free. This is for devices without an assigned address:
        libvirt would give them the lowest free slot, which the next attached disk or NIC needs.
        """
        used = {address.get("slot") for address in self.devices.iterfind("*/address[@bus='0']")}
        if slot := next((number for number in _SPARE_SLOTS if str(number) not in used), None):
            add(device, "address", type="pci", bus=0, slot=slot)

    @cached_property
    def devices(self) -> Node:
        """The ``<devices>`` element, which is created on first use."""
        return self.node("devices")
