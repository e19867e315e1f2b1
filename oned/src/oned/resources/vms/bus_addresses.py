"""Bus addresses of a VM's devices. Guests name their NICs after them, so they must not change.

At first they are derived from the template, in the order in which libvirt assigns them. That also
gives the addresses in a domain that was started without any. They are stored with the first attach
or detach, as an item of OS: Terraform takes any DISK or NIC that changes for the new one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import count
from typing import NamedTuple, TypeAlias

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


Layout: TypeAlias = dict[str, Address]
"""By device, such as ``disk0``, ``nic1`` or ``scsi0``. libvirt places those that are missing."""


def name(kind: str, device: Mapping[str, str]) -> str:
    """The key of a DISK, NIC or PCI in a layout."""
    return kind.lower() + device[f"{kind}_ID"]


def layout(vm: Vm) -> Layout:
    """The addresses for the domain's XML. A legacy VM keeps its XML until it changes."""
    if hardware.is_legacy(vm) and hardware.ADDRESSES not in hardware.section(vm, "OS"):
        return _with_drives(vm, {})
    return current(vm)


def current(vm: Vm) -> Layout:
    """The addresses that the guest sees."""
    if (stored := hardware.section(vm, "OS").get(hardware.ADDRESSES)) is not None:
        return {key: Address(bus, int(number)) for key, bus, number in _STORED.findall(stored)}
    drives = _with_drives(vm, {})
    found = _with_pci(vm, drives)
    return drives if _is_full(vm, found) or _has_legacy_bridge(vm, found) else found


def store(vm: Vm, known: Layout) -> None:
    """Store these addresses, and a free one for each device that has none yet."""
    found = _with_drives(vm, known)
    if BALLOON in known:  # Otherwise the VM has a PCI bridge, and libvirt assigns the slots.
        found = _with_pci(vm, found)
        if found != known and _is_full(vm, found):
            raise action_error("The VM has no free PCI slot. Disks with DEV_PREFIX=sd share one")
    text = " ".join(f"{key}={bus}:{number}" for key, (bus, number) in found.items())
    hardware.set_item(vm, "OS", hardware.ADDRESSES, text or "none")


def store_seen(vm: Vm, seen: Layout, following: Iterable[str] = ()) -> None:
    """Store the addresses of a domain of OpenNebula, and the next free ones for these devices."""
    found = _with_drives(vm, seen)
    for key in following:
        _assign(found, key, "pci", _first_slot(vm))
    found = _with_pci(vm, found)
    drives = {key: it for key, it in found.items() if it.bus != "pci"}
    store(vm, drives if _is_full(vm, found) else found)


def root_ports(vm: Vm, found: Layout) -> int:
    """The number of PCI Express root ports to declare."""
    used = _numbers(found, "pci")
    return (
        max(_ROOT_PORTS, max(used) + _SPARE_ROOT_PORTS) if used and hardware.is_express(vm) else 0
    )


def has_scsi(found: Layout) -> bool:
    """A controller with an address stays after its last disk is detached."""
    return SCSI in found or bool(_numbers(found, "scsi"))


def _drives(vm: Vm) -> list[Mapping[str, str]]:
    return sorted(disks.with_context(vm), key=lambda disk: disk["TARGET"])


def _with_drives(vm: Vm, known: Layout) -> Layout:
    """By itself libvirt puts hda and sda on one SATA port, and sdh on an LSI controller."""
    found = dict(known)
    for disk in _drives(vm):
        if (bus := disks.bus(vm, disk)) in {"sata", "scsi"}:
            _assign(found, name("DISK", disk), bus, 0)
    return found


def _first_slot(vm: Vm) -> int:
    """On pc, slots 0 and 1 are the chipset's, and a video device takes slot 2."""
    return 1 if hardware.is_express(vm) else 3 if hardware.has_video(vm) else 2


def _with_pci(vm: Vm, known: Layout) -> Layout:
    first = _first_slot(vm)
    found = dict(known)
    last_disk = first
    for key in _pci_devices(vm, known):
        # Linux names disks in the order of their slots, so vdb must not get a gap before vda.
        is_disk = key.startswith("disk")
        _assign(found, key, "pci", last_disk if is_disk else first)
        if is_disk:
            last_disk = found[key].number
    return found


def _pci_devices(vm: Vm, drives: Layout) -> Iterator[str]:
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


def _assign(found: Layout, key: str, bus: str, first: int) -> None:
    if key not in found:
        used = _numbers(found, bus)
        found[key] = Address(bus, next(number for number in count(first) if number not in used))


def _numbers(found: Layout, bus: str) -> set[int]:
    return {address.number for address in found.values() if address.bus == bus}


def _is_full(vm: Vm, found: Layout) -> bool:
    return not hardware.is_express(vm) and max(_numbers(found, "pci"), default=0) > _LAST_SLOT


def _has_legacy_bridge(vm: Vm, found: Layout) -> bool:
    """Whether libvirt has put conventional PCI devices of a q35 machine behind a bridge."""
    models = {nic.get("MODEL", "virtio") for nic in vm.spec.vectors("NIC")}
    is_express = models <= {"virtio", "e1000e"} and "sata1" not in found
    return hardware.is_legacy(vm) and hardware.is_q35(vm) and not is_express
