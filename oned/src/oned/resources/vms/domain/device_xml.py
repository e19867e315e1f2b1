"""libvirt's XML for one disk, NIC or controller. Boot, attach and detach all use it."""

from collections.abc import Mapping
from typing import NamedTuple

from lxml import etree
from lxml.etree import _Element as Node

from oned.agent.protocol import Disk, Machine
from oned.agent.protocol.links import CLOSED_VLAN
from oned.resources.networks import bandwidth, filtering
from oned.resources.settings.vm_settings import io_limits
from oned.resources.vms import bus_addresses
from oned.resources.vms.bus_addresses import Address, Layout
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links, nic_settings, security
from oned.resources.vms.storage import disks, volumes
from oned.template.types import Integer

_DEFAULT_NIC_QUEUES_MAX = 8
"""Each queue takes a thread and two file descriptors on the host."""


class Drive(NamedTuple):
    """A DISK, its volume, and whether its image is an operating system."""

    disk: Mapping[str, str]
    volume: Disk
    is_system: bool = False


def add(parent: Node, tag: str, text: str | None = None, **attributes: str | int | None) -> Node:
    """Append and return a child element, without the attributes that are None."""
    child = etree.SubElement(parent, tag)
    for key, value in attributes.items():
        if value is not None:
            child.set(key, str(value))
    if text is not None:
        child.text = text
    return child


def to_text(node: Node) -> str:
    return etree.tostring(node, encoding="unicode")


def add_address(node: Node, vm: Vm, address: Address | None) -> None:
    """Append an ``<address>`` to a device's element, unless ``address`` is None."""
    match address:
        case ("sata", port):
            controller, unit = divmod(port, bus_addresses.SATA_PORTS)
            add(node, "address", type="drive", controller=controller, unit=unit)
        case ("scsi", target):
            add(node, "address", type="drive", controller=0, target=target, unit=0)
        case ("pci", number):
            bus, slot = (number, 0) if hardware.is_express(vm) else (0, number)
            add(node, "address", type="pci", bus=bus, slot=slot)
        case _:
            pass


def build_drive(vm: Vm, drive: Drive, machine: Machine, layout: Layout) -> Node:
    """Return the ``<disk>`` element of a disk or CD-ROM, with its bus address from ``layout``."""
    disk = drive.disk
    is_cdrom = disks.is_cdrom(drive.disk)
    bus = disks.bus(vm, drive.disk)
    node = etree.Element("disk", device="cdrom" if is_cdrom else "disk")
    queues = disk.get("VIRTIO_BLK_QUEUES") or hardware.effective(vm, "FEATURES").get(
        "VIRTIO_BLK_QUEUES"
    )
    add(
        node,
        "driver",
        name="qemu",
        type=drive.volume["format"],
        cache=None if disk.get("CACHE") == "default" else disk.get("CACHE"),
        io=disk.get("IO"),
        # Pause on a full datastore, so that no write is lost.
        error_policy=None if is_cdrom else "enospace",
        discard=None if is_cdrom else disk.get("DISCARD", "unmap"),
        queues=_queues(vm, queues) if bus == "virtio" else None,
        iothread=_io_thread(vm, disk) if bus == "virtio" else None,
    )
    volumes.add_source(node, machine, drive.volume)
    add(node, "target", dev=disk["TARGET"], bus=bus)
    if is_cdrom or disks.is_read_only(disk):
        add(node, "readonly")
    if limits := io_limits.read(disk):
        tuning = add(node, "iotune")
        for key, value in sorted(limits.items()):
            add(tuning, key.lower(), str(value))
    if "SERIAL" in disk:
        add(node, "serial", disk["SERIAL"])
    add_address(node, vm, layout.get(bus_addresses.name("DISK", disk)))
    return node


def context_drive(context: Mapping[str, str]) -> Drive:
    """Return the CD-ROM drive for a VM's CONTEXT attribute."""
    name = disks.file_name(context)
    volume = Disk(name=name, source=None, format="raw", size_mb=0, filesystem="")
    return Drive(disks.context_disk(context), volume)


def build_nic(vm: Vm, nic: Mapping[str, str], layout: Layout) -> Node:
    """Return the ``<interface>`` element of a NIC, with its bus address from ``layout``."""
    nic = {**hardware.pinned_defaults(vm, "NIC"), **nic}
    node = etree.Element("interface", type="bridge")
    model = nic.get("MODEL", "virtio")
    add(node, "source", bridge=nic["BRIDGE"])
    if tags := nic_links.tags(nic):
        add(node, "virtualport", type="openvswitch")
        if filtering.is_filtered(nic):  # Its VLANs belong to the port behind the filter.
            add(add(node, "vlan", trunk="yes"), "tag", id=CLOSED_VLAN)
        elif (tag := nic_links.first_tag(tags)) is not None:
            add(add(node, "vlan", trunk=None if tag else "yes"), "tag", id=tag)
    add(node, "mac", address=nic["MAC"])
    add(node, "target", dev=nic["TARGET"])
    add(node, "model", type=model)
    if model == "virtio" and (queues := _nic_queues(vm, nic)):
        add(node, "driver", queues=queues)
    if model == "virtio" and (mtu := nic_settings.offered_mtu(nic)):
        add(node, "mtu", size=mtu)
    if name := security.libvirt_filter(nic):
        reference = add(node, "filterref", filter=name)
        for key in ("IP", "VROUTER_IP") if "VROUTER_ID" in vm.spec else ("IP",):
            if key in nic:
                add(reference, "parameter", name="IP", value=nic[key])
    if limits := bandwidth.limits(nic):
        parent = add(node, "bandwidth")
        for direction, rates in limits.items():
            add(parent, direction, None, **rates)
    if "ORDER" in nic:
        add(node, "boot", order=nic["ORDER"])
    else:
        add(node, "rom", enabled="no")  # the firmware for network boot delays every start
    add_address(node, vm, layout.get(bus_addresses.name("NIC", nic)))
    return node


def build_scsi_controller(vm: Vm, layout: Layout) -> Node:
    """Return the virtio-scsi ``<controller>`` element, with its bus address from ``layout``."""
    node = etree.Element("controller", type="scsi", index="0", model="virtio-scsi")
    queues = _queues(vm, hardware.effective(vm, "FEATURES").get("VIRTIO_SCSI_QUEUES"))
    thread = hardware.io_threads(vm) or None
    if queues or thread:
        add(node, "driver", queues=queues, iothread=thread)
    add_address(node, vm, layout.get(bus_addresses.SCSI))
    return node


def named_io_thread(disk: Mapping[str, str]) -> int:
    """Return the number in a disk's IOTHREAD, or 0 if it has none."""
    return Integer().read(disk.get("IOTHREAD", ""), 0)


def _io_thread(vm: Vm, disk: Mapping[str, str]) -> int | None:
    """Return the number of a disk's I/O thread, or None if the VM has no I/O threads.

    That is the disk's IOTHREAD if set. Other disks are spread over the threads by DISK_ID.
    """
    count = hardware.io_threads(vm)
    return (named_io_thread(disk) or int(disk["DISK_ID"]) % count + 1) if count else None


def _queues(vm: Vm, value: str | None) -> int | None:
    """Parse a number of virtio queues. "auto" gives one per vCPU; 0 or no value gives None."""
    return hardware.vcpus(vm) if value == "auto" else int(value or 0) or None


def _nic_queues(vm: Vm, nic: Mapping[str, str]) -> int | None:
    """Return a NIC's number of virtio queues, or None to leave it to libvirt.

    Without VIRTIO_QUEUES, a non-legacy VM with several vCPUs gets one per vCPU, up to a limit.
    """
    if "VIRTIO_QUEUES" in nic or hardware.is_legacy(vm) or hardware.vcpus(vm) == 1:
        return _queues(vm, nic.get("VIRTIO_QUEUES"))
    return min(hardware.vcpus(vm), _DEFAULT_NIC_QUEUES_MAX)
