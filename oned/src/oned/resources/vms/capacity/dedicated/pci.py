"""A VM's PCI vectors: the devices that it asks for, and those that it has on its host.

A selector holds the vendor, device and class IDs and the address that a vector asks for.
"""

from collections.abc import Mapping
from typing import NamedTuple

from oned.agent.protocol.inventory import Device
from oned.model.calls.failures import action_error, internal_error
from oned.model.common import checks
from oned.resources.hosts.inventory import device_items
from oned.resources.settings.dedication_settings import has_ids, short_address
from oned.resources.vms import bus_addresses
from oned.resources.vms.attributes.dedicated import PCI_IDS
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector

_SELECTORS = (*PCI_IDS, "SHORT_ADDRESS")
SELECTED_BY = "SELECTED_BY"
"""Names the selectors that the user gave. The others describe the device on the present host."""

_ASSIGNED = (
    *("DOMAIN", "BUS", "SLOT", "FUNCTION", "ADDRESS", "NUMA_NODE", "SRIOV"),
    *("VM_DOMAIN", "VM_BUS", "VM_SLOT", "VM_FUNCTION", "VM_ADDRESS"),
)
OF_DEVICE = (*_ASSIGNED, *_SELECTORS, SELECTED_BY)
"""The items of a PCI NIC that are not about its network."""


class Selector(NamedTuple):
    """The vendor, device and class IDs and the address that a VM asks for. Empty ones match any."""

    ids: tuple[str, ...]
    address: str

    def matches(self, device: Device) -> bool:
        """Return True if a host's device has the requested IDs and address.

        Empty ones match any.
        """
        return has_ids(device, self.ids) and self.address in ("", short_address(device["address"]))


def resolve(number: int, given: Mapping[str, str]) -> dict[str, str]:
    """Return the items to store for a validated PCI vector, with ``number`` as its PCI_ID.

    A PCI NIC's address is leased elsewhere. Raises ``Failure`` if the vector selects no device, or
    has network items without TYPE = NIC.
    """
    if not (keys := [key for key in _SELECTORS if key in given]):
        raise internal_error("SHORT_ADDRESS, DEVICE, VENDOR or CLASS must be defined for PCI.")
    if not is_nic(given) and given.keys() & {"NETWORK", "NETWORK_ID", "IP", "MAC"}:
        raise internal_error("A PCI device with a network or an IP or MAC address needs TYPE = NIC")
    items = checks.given(given, without=(*_ASSIGNED, "NIC_ID"))
    return items | {"PCI_ID": str(number), SELECTED_BY: ",".join(keys)}


def is_nic(device: Mapping[str, str]) -> bool:
    return device.get("TYPE") == "NIC"


def nics(vm: Vm) -> list[Vector]:
    """Return the VM's PCI vectors that have TYPE = NIC."""
    return list(filter(is_nic, vm.spec.vectors("PCI")))


def selectors(vm: Vm) -> dict[int, Selector]:
    """Return the user's criteria for each of the VM's PCI devices, by PCI_ID."""
    return {
        int(device["PCI_ID"]): Selector(
            tuple(device.get(key, "") for key in PCI_IDS), device.get("SHORT_ADDRESS", "")
        )
        for device in map(_unassigned, vm.spec.vectors("PCI"))
    }


def ids_by_address(vm: Vm) -> dict[str, list[str]]:
    """Return the vendor, device and class IDs of the VM's devices, by their address on the host."""
    return {
        f"{device['DOMAIN']}:{device['SHORT_ADDRESS']}": [device[key] for key in PCI_IDS]
        for device in vm.spec.vectors("PCI")
    }


def check_memory_can_be_saved(vm: Vm) -> None:
    """Raise ``Failure`` if the VM has PCI devices, which prevent saving or migrating its memory."""
    if "PCI" in vm.spec:
        raise action_error(
            "The memory of a VM with PCI devices cannot be saved or migrated."
            " Use poweroff, undeploy or 'onevm migrate --poff'"
        )


def show(vm: Vm, booked: Mapping[int, Device]) -> None:
    """Write the ``booked`` host devices, by PCI_ID, into the VM's PCI vectors.

    Other vectors lose their host device. The addresses in the guest are updated too.
    """
    vectors = vm.spec.vectors("PCI")
    vm.spec.remove("PCI")
    for items in map(_unassigned, vectors):
        if device := booked.get(int(items["PCI_ID"])):
            items.update(device_items(device))
        vm.spec.add("PCI", Vector(items))
    show_guest_addresses(vm)


def show_guest_addresses(vm: Vm) -> None:
    """Write each PCI device's address in the guest into its vector, and into any CONTEXT.

    A device whose address is left to libvirt is skipped.
    """
    if not (vectors := vm.spec.vectors("PCI")):
        return
    layout = bus_addresses.current(vm)
    vm.spec.remove("PCI")
    for items in map(dict, vectors):
        if address := layout.get(bus_addresses.name("PCI", items)):
            bus, slot = (address.number, 0) if hardware.is_express(vm) else (0, address.number)
            items.update(VM_DOMAIN="0x0000", VM_BUS=f"{bus:#04x}", VM_SLOT=f"{slot:#04x}")
            items.update(VM_FUNCTION="0", VM_ADDRESS=f"{bus:02x}:{slot:02x}.0")
            if "CONTEXT" in vm.spec:
                hardware.set_item(
                    vm, "CONTEXT", f"PCI{items['PCI_ID']}_ADDRESS", items["VM_ADDRESS"]
                )
        vm.spec.add("PCI", Vector(items))


def _unassigned(device: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of a PCI vector without the items that describe its assigned device."""
    dropped = {*_ASSIGNED, *_SELECTORS}.difference(device[SELECTED_BY].split(","))
    return {key: value for key, value in device.items() if key not in dropped}
