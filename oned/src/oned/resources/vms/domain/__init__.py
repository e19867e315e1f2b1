"""Builds the XML of a VM's libvirt domain. Begin with ``build_xml`` here, and then ``builder``.

A *domain topic* is a module for one part of the XML, such as ``cpu``. Topics are discovered
automatically, and have any of these functions:

``check(call, vm)``   refuses a resolved VM that libvirt would refuse on every host
``build(domain)``     adds the topic's elements, in no particular order among topics
``finish(domain)``    adjusts the elements of other topics, after all are built

Paths come from users only through restricted attributes.
"""

from dataclasses import replace
from importlib import import_module
from pkgutil import iter_modules

from lxml import etree
from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.agent.protocol.capabilities import NOT_ARRIVED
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
from oned.resources.vms.model import HistoryRecord, Vm

__all__ = [
    "boot_disks",
    "build_xml",
    "check",
    "check_disk",
    "needs_validation",
    "sketch",
    "trial_xml",
]

_PLACED = ("DISK", "CONTEXT", "NIC", "PCI", "TOPOLOGY")
_TRIAL = Machine(
    directory="/nonexistent", domain="trial", uuid="00000000-0000-4000-8000-000000000000"
)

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
    host = call.view(Host, vm.current_history.hid)
    return device_xml.to_text(_build(call, vm, host, machine, drives))


def sketch(call: Call, vm: Vm, host: Host) -> Node:
    """Return the domain that the VM would have on ``host``, without what a placement decides.

    It has no disks, NICs, PCI devices or pinning, and its console has no port or password.
    """
    record = HistoryRecord(
        oid=vm.oid,
        hostname=host.name,
        hid=host.oid,
        cid=host.cluster_id,
        stime=0,
        vm_mad=host.vm_mad,
        tm_mad="",
        ds_id=-1,
    )
    vm = replace(vm, name=_TRIAL["domain"], spec=vm.spec.copy(), record=record)
    for name in _PLACED:
        vm.spec.remove(name)
    root = _build(call, vm, host, _TRIAL, [])
    for graphics in root.iterfind("devices/graphics"):
        etree.strip_attributes(graphics, "port", "passwd", "autoport")
    return root


def trial_xml(call: Call, vm: Vm, host: Host) -> str:
    """Return the XML of a ``sketch`` that libvirt can evaluate without any file of the VM."""
    root = sketch(call, vm, host)
    for devices in root.iterfind("devices"):
        devices[:] = [
            device
            for device in devices
            if device.tag not in NOT_ARRIVED and device.find(".//source") is None
        ]
    return device_xml.to_text(root)


def _build(call: Call, vm: Vm, host: Host, machine: Machine, drives: list[Drive]) -> Node:
    """Run all topics, and return the root element of the domain."""
    root = etree.Element("domain", type="kvm" if vm.current_history.vm_mad == "kvm" else "qemu")
    add(root, "name", machine["domain"])
    add(root, "uuid", machine["uuid"])
    add(root, "title", " ".join(vm.name.split()))
    domain = Domain(
        call, vm, host, machine, drives, bus_addresses.layout(vm), Defaults(call, vm), root
    )
    for extend in (*_BUILDERS, *_FINISHERS):
        extend(domain)
    merge(domain)
    drop_hyperv_if_emulated(domain)
    root.append(domain.devices)  # last, as in libvirt's own output
    return root
