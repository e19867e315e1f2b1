"""Assigns bus addresses to a VM's devices.

Guests name their NICs after these addresses, so they must not change. At first they are derived
from the template, in the order in which libvirt assigns them. That also gives the addresses in a
domain that was started without any. The first attach or detach stores them as an item of the VM's
OS attribute. They are not stored in DISK or NIC, because Terraform mistakes any device that changes
for the newly attached one.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import count
from typing import NamedTuple

from oned.model.calls.failures import action_error
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks

SATA_PORTS = 6
BALLOON = "balloon"
SCSI = "scsi0"
SERIAL = "virtio-serial0"
USB = "usb0"

_LAST_SLOT = 31
_ROOT_PORTS, _SPARE_ROOT_PORTS = 14, 4
"""q35 needs a port for each device, and cannot add one while it runs. 14 fill the I/O space."""

_STORED = re.compile(r"(?<!\S)([a-z-]{1,16}[0-9]{0,9})=(pci|sata|scsi):([0-9]{1,2})")


class Address(NamedTuple):
    """A SCSI target, a SATA port, a PCI slot of machine pc, or a root port of q35."""

    bus: str
    number: int


type Layout = dict[str, Address]
"""Addresses by device name, such as ``disk0`` or ``scsi0``. libvirt places any other device."""


def name(kind: str, device: Mapping[str, str]) -> str:
    """Return the key of a DISK, NIC or PCI device in a layout, such as ``disk0``."""
    return kind.lower() + device[f"{kind}_ID"]


def layout(vm: Vm) -> Layout:
    """Return the addresses to write into the domain's XML.

    A legacy VM without stored addresses gets only those of its SATA and SCSI drives, so that its
    XML stays the same.
    """
    if hardware.is_legacy(vm) and hardware.ADDRESSES not in hardware.section(vm, "OS"):
        return _with_drives(vm, {})
    return current(vm)


def current(vm: Vm) -> Layout:
    """Return the addresses that the guest sees: the stored ones, or else derived ones.

    Derived PCI addresses are left out if libvirt needs a PCI bridge for the devices.
    """
    if (stored := hardware.section(vm, "OS").get(hardware.ADDRESSES)) is not None:
        return {key: Address(bus, int(number)) for key, bus, number in _STORED.findall(stored)}
    drives = _with_drives(vm, {})
    addresses = _with_pci(vm, drives)
    return drives if _is_full(vm, addresses) or _has_legacy_bridge(vm, addresses) else addresses


def store(vm: Vm, known: Layout) -> None:
    """Write the ``known`` addresses, and free ones for other devices, into the VM's OS attribute.

    New PCI addresses are assigned only if ``known`` includes the balloon device. Otherwise the VM
    has a PCI bridge, and libvirt assigns the slots.

    Raises:
        Failure: a new device finds no free PCI slot.
    """
    addresses = _with_drives(vm, known)
    if BALLOON in known:  # Otherwise the VM has a PCI bridge, and libvirt assigns the slots.
        addresses = _with_pci(vm, addresses)
        if addresses != known and _is_full(vm, addresses):
            raise action_error("The VM has no free PCI slot. Disks with DEV_PREFIX=sd share one")
    text = " ".join(f"{key}={bus}:{number}" for key, (bus, number) in addresses.items())
    hardware.set_item(vm, "OS", hardware.ADDRESSES, text or "none")


def store_seen(vm: Vm, seen: Layout, following: Iterable[str] = ()) -> None:
    """Store in an imported VM the addresses ``seen`` in its domain's XML, and assign the rest.

    The devices named in ``following`` get the first free PCI slots, in that order. If the slots do
    not suffice, only the addresses of SATA and SCSI drives are stored.
    """
    addresses = _with_drives(vm, seen)
    for key in following:
        _assign(addresses, key, "pci", _first_slot(vm))
    addresses = _with_pci(vm, addresses)
    drives = {key: address for key, address in addresses.items() if address.bus != "pci"}
    store(vm, drives if _is_full(vm, addresses) else addresses)


def root_ports(vm: Vm, found: Layout) -> int:
    """Return how many PCI Express root ports to declare for a layout, including spare ones.

    That is 0 if the machine has no PCI Express, or the layout no PCI addresses.
    """
    used = _numbers(found, "pci")
    return (
        max(_ROOT_PORTS, max(used) + _SPARE_ROOT_PORTS) if used and hardware.is_express(vm) else 0
    )


def has_scsi(found: Layout) -> bool:
    """Return True if a layout has a SCSI controller or a SCSI drive.

    A controller with an address stays after its last disk is detached.
    """
    return SCSI in found or bool(_numbers(found, "scsi"))


def _drives(vm: Vm) -> list[Mapping[str, str]]:
    """Return the VM's disks and its context CD-ROM, sorted by TARGET."""
    return sorted(disks.with_context(vm), key=lambda disk: disk["TARGET"])


def _with_drives(vm: Vm, known: Layout) -> Layout:
    """Return a copy of ``known`` in which every SATA and SCSI drive has an address.

    By itself libvirt puts hda and sda on one SATA port, and sdh on an LSI controller.
    """
    addresses = dict(known)
    for disk in _drives(vm):
        if (bus := disks.bus(vm, disk)) in {"sata", "scsi"}:
            _assign(addresses, name("DISK", disk), bus, 0)
    return addresses


def _first_slot(vm: Vm) -> int:
    """Return the lowest PCI slot or root port that a device may get.

    On machine type pc, slots 0 and 1 are the chipset's, and a video device takes slot 2.
    """
    return 1 if hardware.is_express(vm) else 3 if hardware.has_video(vm) else 2


def _with_pci(vm: Vm, known: Layout) -> Layout:
    """Return a copy of ``known`` in which every PCI device of the VM has an address."""
    first = _first_slot(vm)
    addresses = dict(known)
    last_disk = first
    for key in _pci_devices(vm, known):
        # Linux names disks in the order of their slots, so vdb must not get a gap before vda.
        is_disk = key.startswith("disk")
        _assign(addresses, key, "pci", last_disk if is_disk else first)
        if is_disk:
            last_disk = addresses[key].number
    return addresses


def _pci_devices(vm: Vm, drives: Layout) -> Iterator[str]:
    """Yield the layout keys of the VM's PCI devices and controllers, in libvirt's order."""
    is_express = hardware.is_express(vm)
    yield from (name("NIC", nic) for nic in vm.spec.vectors("NIC"))
    if has_scsi(drives):
        yield SCSI
    if is_express:
        yield USB
    last_sata = max(_numbers(drives, "sata"), default=-1) // SATA_PORTS
    yield from (f"sata{index}" for index in range(1 if is_express else 0, last_sata + 1))
    if hardware.has_guest_agent(vm):
        yield SERIAL
    yield from (name("DISK", disk) for disk in _drives(vm) if disks.bus(vm, disk) == "virtio")
    yield BALLOON
    inputs = enumerate(vm.spec.vectors("INPUT"))
    yield from (f"input{number}" for number, device in inputs if device.get("BUS") == "virtio")
    yield from (name("PCI", device) for device in vm.spec.vectors("PCI"))


def _assign(addresses: Layout, key: str, bus: str, first: int) -> None:
    """Add ``key`` to the layout, if missing, with the bus's lowest free number from ``first``
    on.
    """
    if key not in addresses:
        used = _numbers(addresses, bus)
        addresses[key] = Address(bus, next(number for number in count(first) if number not in used))


def _numbers(addresses: Layout, bus: str) -> set[int]:
    """Return the slot, port or target numbers that are in use on a bus."""
    return {address.number for address in addresses.values() if address.bus == bus}


def _is_full(vm: Vm, addresses: Layout) -> bool:
    """Return True if the layout exceeds the last slot of a machine without PCI Express."""
    return not hardware.is_express(vm) and max(_numbers(addresses, "pci"), default=0) > _LAST_SLOT


def _has_legacy_bridge(vm: Vm, addresses: Layout) -> bool:
    """Return True if libvirt has put conventional PCI devices of a legacy q35 VM behind a
    bridge.
    """
    models = {nic.get("MODEL", "virtio") for nic in vm.spec.vectors("NIC")}
    is_express = models <= {"virtio", "e1000e"} and "sata1" not in addresses
    return hardware.is_legacy(vm) and hardware.is_q35(vm) and not is_express
