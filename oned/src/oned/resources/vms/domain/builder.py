"""A domain under construction."""

from __future__ import annotations

from dataclasses import dataclass

from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.model.calls.call import Call
from oned.resources.hosts import Host
from oned.resources.vms.addresses import Layout
from oned.resources.vms.device_xml import Drive, add
from oned.resources.vms.model import Vm


@dataclass(frozen=True)
class Domain:
    """The XML so far, and the facts that topics build it from."""

    call: Call
    vm: Vm
    host: Host
    machine: Machine
    drives: list[Drive]
    layout: Layout
    root: Node

    def node(self, path: str) -> Node:
        """Find or create the element at a path such as ``os/type``, which topics may share."""
        parent = self.root
        for tag in path.split("/"):
            child = parent.find(tag)
            parent = add(parent, tag) if child is None else child
        return parent

    @property
    def devices(self) -> Node:
        return self.node("devices")
