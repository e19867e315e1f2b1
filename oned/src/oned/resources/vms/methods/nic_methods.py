"""``one.vm.attachnic``, which may ask the scheduler for a network."""

from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, template
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms import attributes, callers
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.definition.spec import SIZE_MAX
from oned.resources.vms.network import nics, routers
from oned.resources.vms.operations import pci_devices
from oned.resources.vms.operations.nic_attach import AttachNic
from oned.resources.vms.scheduler import networks
from oned.resources.vms.steps.hotplug import devices, methods


def register(registry: Registry) -> None:
    nic = template("template", secret=True, most=SIZE_MAX)
    methods.declare(registry, "one.vm.attachnic", _attach, nic, "Add a NIC to a virtual machine")


def _attach(call: Call, oid: int, given: TemplateArgument) -> int:
    """Begin to attach the NIC, NIC_ALIAS or PCI NIC in a template, and return the VM's ID."""
    vm = methods.load(call, oid, "NIC")
    routers.refuse_member(vm)
    if pci.is_nic(attributes.items("PCI", given.accept().vector("PCI") or {})):
        return pci_devices.attach(call, oid, given)
    name: devices.Name = "NIC_ALIAS" if "NIC_ALIAS" in given.accept() else "NIC"
    nic = methods.read_device(call, vm, name, given)
    items = attributes.items(name, nic)
    is_ready = vm.lifecycle_state.without_backup in AttachNic.KIND.begins_in
    if is_ready and name == "NIC" and nics.is_automatic(vm, items):
        limited = replace(vm, egid=callers.group_for(call, vm))
        nic["NETWORK_ID"] = str(networks.choose_for_hotplug(call, limited, items))
    return methods.start(call, oid, AttachNic(nic, name), "Could not add a new NIC to")
