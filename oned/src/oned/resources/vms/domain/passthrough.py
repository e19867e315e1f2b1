"""PCI devices of the host. libvirt binds each to vfio-pci while the guest runs."""

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.resources.vms import bus_addresses
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add, add_address
from oned.resources.vms.model import Vm


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` unless the guest has a PCI slot for each passed-through device."""
    names = {bus_addresses.name("PCI", device) for device in vm.spec.vectors("PCI")}
    if names and not names <= bus_addresses.current(vm).keys():
        raise internal_error("The VM has no free PCI slot. Disks with DEV_PREFIX=sd share one")


def build(domain: Domain) -> None:
    """Add the VM's passed-through PCI devices to the domain's XML."""
    for device in domain.vm.spec.vectors("PCI"):
        source = {key: f"0x{device[key.upper()]}" for key in ("domain", "bus", "slot", "function")}
        if pci.is_nic(device) and device["SRIOV"] == "vf":
            # Only a virtual function can be given a MAC address and a VLAN by the host.
            node = add(domain.devices, "interface", type="hostdev", managed="yes")
            add(node, "mac", address=device["MAC"])
            if vlan := device.get("VLAN_ID"):
                add(add(node, "vlan"), "tag", id=vlan)
            source["type"] = "pci"
        else:
            node = add(domain.devices, "hostdev", mode="subsystem", type="pci", managed="yes")
        add(add(node, "source"), "address", **source)
        add_address(node, domain.vm, domain.layout.get(bus_addresses.name("PCI", device)))
