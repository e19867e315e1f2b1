"""Builds the XML of a VM's libvirt domain. Begin with ``build_xml`` here, and then ``builder``.

A *topic* is a module for one part of the XML, such as ``cpu``. Topics are discovered automatically,
and have any of these functions:

``check(call, vm)``   refuses a resolved VM that libvirt would refuse on every host
``build(domain)``     adds the topic's elements, in no particular order among topics
``finish(domain)``    adjusts the elements of other topics, after all are built

Paths come from users only through restricted attributes.
"""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from lxml import etree

from oned.agent.protocol import Machine
from oned.model.calls.call import Call
from oned.resources.hosts import Host
from oned.resources.vms import bus_addresses
from oned.resources.vms.domain import device_xml
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.buses import boot_disks, check_disk
from oned.resources.vms.domain.device_xml import Drive, add
from oned.resources.vms.domain.hyperv import drop_hyperv_if_emulated
from oned.resources.vms.domain.raw import merge, needs_validation
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.model import Vm

__all__ = ["boot_disks", "build_xml", "check", "check_disk", "needs_validation"]

_TOPICS = [import_module(module.name) for module in iter_modules(__path__, f"{__name__}.")]
_CHECKS, _BUILDERS, _FINISHERS = (
    [getattr(topic, name) for topic in _TOPICS if hasattr(topic, name)]
    for name in ("check", "build", "finish")
)


def check(call: Call, vm: Vm) -> None:
    """Refuse attributes of ``vm.spec`` that do not work together."""
    for check_topic in _CHECKS:
        check_topic(call, vm)


def build_xml(call: Call, vm: Vm, machine: Machine, drives: list[Drive]) -> str:
    """Return the VM's domain XML, for the host in its current history record."""
    root = etree.Element("domain", type="kvm" if vm.current_history.vm_mad == "kvm" else "qemu")
    add(root, "name", machine["domain"])
    add(root, "uuid", machine["uuid"])
    add(root, "title", " ".join(vm.name.split()))
    host = call.view(Host, vm.current_history.hid)
    domain = Domain(
        call, vm, host, machine, drives, bus_addresses.layout(vm), Defaults(call, vm), root
    )
    for extend in (*_BUILDERS, *_FINISHERS):
        extend(domain)
    merge(domain)
    drop_hyperv_if_emulated(domain)
    root.append(domain.devices)  # last, as in libvirt's own output
    return device_xml.to_text(root)
