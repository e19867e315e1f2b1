"""Adds drives, NICs and their controllers to a libvirt domain's XML."""

import re
from collections.abc import Mapping, Sequence

from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.settings.vm_settings import io_limits
from oned.resources.vms import bus_addresses
from oned.resources.vms.bus_addresses import Layout
from oned.resources.vms.domain import device_xml
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import Drive, add, add_address
from oned.resources.vms.machine import hardware
from oned.resources.vms.machine.hardware import section
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks

_CONTROLLER = re.compile(r"(sata|usb|virtio-serial)([0-9])")


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if any disk of the VM has invalid I/O limits or an unusable IOTHREAD."""
    for disk in vm.spec.vectors("DISK"):
        with checks.within(f"DISK {disk['DISK_ID']}", is_in_reason=False):
            check_disk(vm, disk)


def check_disk(vm: Vm, disk: Mapping[str, str]) -> None:
    """Raise ``Failure`` if a disk's I/O limits conflict, or the VM cannot provide its IOTHREAD."""
    io_limits.check(disk)
    if thread := device_xml.named_io_thread(disk):
        if thread > hardware.io_threads(vm):
            raise internal_error(f"IOTHREAD = {thread} needs as many FEATURES/IOTHREADS")
        if disks.bus(vm, disk) != "virtio":
            raise internal_error("IOTHREAD needs a virtio disk: set DEV_PREFIX=vd")


def build(domain: Domain) -> None:
    """Add the VM's I/O threads, drives, controllers and NICs to the domain."""
    vm = domain.vm
    devices = domain.devices
    layout = domain.layout
    if threads := hardware.io_threads(vm):
        add(domain.root, "iothreads", str(threads))
    drives = [
        drive._replace(disk=domain.defaults.complete_disk(drive.disk)) for drive in domain.drives
    ]
    _add_drives(devices, vm, drives, domain.machine, layout)
    _add_controllers(devices, vm, layout)
    devices.extend(device_xml.build_nic(vm, nic, layout) for nic in vm.spec.vectors("NIC"))


def boot_disks(vm: Vm, drives: list[Drive]) -> list[str]:
    """Return the DISK_IDs to boot from if OS/BOOT is not set: at most one disk, then one CD-ROM."""
    return default_boot(vm, [(it.disk, it.is_system) for it in drives])


def default_boot(vm: Vm, drives: Sequence[tuple[Mapping[str, str], bool]]) -> list[str]:
    """Return the DISK_IDs to boot from if OS/BOOT is not set: at most one disk, then one CD-ROM.

    ``drives`` has pairs of a DISK and whether its image holds an operating system. The boot disks
    that the VM recorded before an attach are preferred, then disks with an operating system, then
    the lowest TARGET letter.
    """
    former = section(vm, "OS").get(hardware.BOOT_DISKS, "").split()
    ranked = sorted(
        drives,
        key=lambda drive: (drive[0]["DISK_ID"] not in former, not drive[1], drive[0]["TARGET"][2:]),
    )
    fixed = [disk["DISK_ID"] for disk, _ in ranked if not disks.is_cdrom(disk)]
    cdroms = [disk["DISK_ID"] for disk, _ in ranked if disks.is_cdrom(disk)]
    return fixed[:1] + cdroms[:1]


def _boot_order(vm: Vm, drives: list[Drive]) -> dict[str, int]:
    """Return the boot position of each bootable disk, from 1, by DISK_ID.

    Positions come from the disks' ORDER items, which OS/BOOT sets. If no disk or NIC has one, for
    example after a detach, the default is one hard disk and then one CD-ROM.
    """
    explicit = {
        drive.disk["DISK_ID"]: int(drive.disk["ORDER"]) for drive in drives if "ORDER" in drive.disk
    }
    if explicit or any("ORDER" in nic for nic in vm.spec.vectors("NIC")):
        return explicit
    return {disk_id: order for order, disk_id in enumerate(boot_disks(vm, drives), 1)}


def _add_drives(
    devices: Node, vm: Vm, drives: list[Drive], machine: Machine, layout: Layout
) -> None:
    """Append the drives and the context CD-ROM to ``devices``, with their boot order."""
    order = _boot_order(vm, drives)
    if context := section(vm, "CONTEXT"):
        drives = [*drives, device_xml.context_drive(context)]
    for drive in sorted(drives, key=lambda drive: drive.disk["TARGET"]):
        devices.append(node := device_xml.build_drive(vm, drive, machine, layout))
        if position := order.get(drive.disk["DISK_ID"]):
            add(node, "boot", order=position)


def _add_controllers(devices: Node, vm: Vm, layout: Layout) -> None:
    """Append the controllers and the memory balloon of ``layout`` to the element ``devices``.

    That includes those that libvirt would add by itself, which could otherwise move into the slot
    of a detached device.
    """
    if bus_addresses.has_scsi(layout):
        devices.append(device_xml.build_scsi_controller(vm, layout))
    if ports := bus_addresses.root_ports(vm, layout):
        add(devices, "controller", type="pci", index=0, model="pcie-root")
        for index in range(1, ports + 1):
            add(devices, "controller", type="pci", index=index, model="pcie-root-port")
    for key, address in layout.items():
        if key == bus_addresses.BALLOON:
            add_address(add(devices, "memballoon", model="virtio"), vm, address)
        elif match := _CONTROLLER.fullmatch(key):
            model = "qemu-xhci" if key == bus_addresses.USB else None
            node = add(devices, "controller", type=match[1], index=match[2], model=model)
            add_address(node, vm, address)
