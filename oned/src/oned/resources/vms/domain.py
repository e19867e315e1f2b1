"""A VM as libvirt's domain XML.

No path in it comes from a user, except EMULATOR, which is a restricted attribute.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from decimal import Decimal
from math import ceil
from typing import NamedTuple

from lxml import etree
from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.model.common.checks import is_yes
from oned.resources.vms import attributes, disks, hardware
from oned.resources.vms.hardware import section
from oned.resources.vms.model import Vm
from oned.template import Template

_SHARES = {"1": (1024, 262_144), "2": (100, 10_000)}
"""By version of cgroups: the weight of one CPU, and the highest."""

_SATA_PORTS = 6

_DEFAULT_NIC_QUEUES_MAX = 8
"""Each queue takes a thread and two file descriptors on the host."""


class Drive(NamedTuple):
    """A DISK, the format of its file, and whether its image is an operating system."""

    disk: Mapping[str, str]
    format: str
    is_system: bool = False


def build_xml(vm: Vm, machine: Machine, drives: list[Drive], host: Template, cpu_model: str) -> str:
    """The domain on the host of the VM's record, whose template is ``host``."""
    root = etree.Element("domain", type="kvm" if vm.current_history.vm_mad == "kvm" else "qemu")
    _add(root, "name", machine["domain"])
    _add(root, "uuid", machine["uuid"])
    _add(root, "title", " ".join(vm.name.split()))
    _add(root, "memory", vm.spec.get("MEMORY"), unit="MiB")
    _add_cpu(root, vm, host, cpu_model)
    system, features = section(vm, "OS"), section(vm, "FEATURES")
    _add(_add(root, "os"), "type", "hvm", arch=system.get("ARCH"), machine=system.get("MACHINE"))
    enabled = _add(root, "features")
    for name in ("ACPI", "APIC", "PAE"):
        if is_yes(features, name, default=name == "ACPI"):
            _add(enabled, name.lower())
    _add(root, "clock", offset="localtime" if is_yes(features, "LOCALTIME") else "utc")
    # A crashed domain that libvirt destroyed would look like a guest that powered itself off.
    _add(root, "on_crash", "preserve")
    power = _add(root, "pm")  # no action wakes a sleeping guest
    _add(power, "suspend-to-mem", enabled="no")
    _add(power, "suspend-to-disk", enabled="no")

    devices = _add(root, "devices")
    if emulator := vm.spec.get("EMULATOR") or host.get("EMULATOR"):
        _add(devices, "emulator", emulator)
    _add_drives(devices, vm, drives, machine["directory"])
    for nic in vm.spec.vectors("NIC"):
        _add_nic(devices, vm, nic)
    _add_console(devices, vm)
    if is_yes(features, "GUEST_AGENT", default=True):
        channel = _add(devices, "channel", type="unix")
        _add(channel, "target", type="virtio", name="org.qemu.guest_agent.0")
    if is_yes(features, "PVPANIC"):  # not by default: it keeps a guest from rebooting itself
        _add(devices, "panic", model="isa")
    return etree.tostring(root, encoding="unicode")


def _add(parent: Node, tag: str, text: str | None = None, **attributes: str | int | None) -> Node:
    """A new child, without the attributes that are None."""
    given = {key: str(value) for key, value in attributes.items() if value is not None}
    child = etree.SubElement(parent, tag, given)
    child.text = text
    return child


def _queues(vm: Vm, value: str | None) -> int | None:
    return hardware.vcpus(vm) if value == "auto" else int(value or 0) or None


def _nic_queues(vm: Vm, nic: Mapping[str, str]) -> int | None:
    if "VIRTIO_QUEUES" in nic or hardware.is_legacy(vm) or hardware.vcpus(vm) == 1:
        return _queues(vm, nic.get("VIRTIO_QUEUES"))
    return min(hardware.vcpus(vm), _DEFAULT_NIC_QUEUES_MAX)


def _add_cpu(root: Node, vm: Vm, host: Template, model: str) -> None:
    _add(root, "vcpu", str(hardware.vcpus(vm)))
    # libvirt refuses shares on a host without the CPU controller.
    if scale := _SHARES.get(host.get("CGROUPS_VERSION")):
        per_cpu, most = scale
        shares = ceil(Decimal(vm.spec.get("CPU")) * per_cpu)
        _add(_add(root, "cputune"), "shares", str(max(2, min(shares, most))))
    topology = section(vm, "TOPOLOGY")
    if not model and "CORES" not in topology:
        return
    cpu = _add(root, "cpu")
    if model == "host-passthrough" and root.get("type") == "qemu":
        cpu.set("mode", "maximum")  # an emulator cannot pass the host's CPU through
    elif model in {"host-passthrough", "host-model"}:
        cpu.set("mode", model)
    elif model:
        _add(cpu, "model", model, fallback="forbid")
    if "CORES" in topology:
        _add(cpu, "topology", **{key.lower(): topology[key] for key in attributes.TOPOLOGY})


def _boot_order(vm: Vm, drives: list[Drive]) -> dict[str, int]:
    """By target. Without OS/BOOT: a disk, with an operating system if there is one, then a CD."""
    if "BOOT" in section(vm, "OS"):
        return {it.disk["TARGET"]: int(it.disk["ORDER"]) for it in drives if "ORDER" in it.disk}
    ranked = sorted(drives, key=lambda drive: (not drive.is_system, drive.disk["TARGET"][2:]))
    fixed = [drive.disk["TARGET"] for drive in ranked if not disks.is_cdrom(drive.disk)]
    cdroms = [drive.disk["TARGET"] for drive in ranked if disks.is_cdrom(drive.disk)]
    return {target: order for order, target in enumerate(fixed[:1] + cdroms[:1], 1)}


def _add_drives(devices: Node, vm: Vm, drives: list[Drive], directory: str) -> None:
    order = _boot_order(vm, drives)
    if context := section(vm, "CONTEXT"):
        cdrom = {"TYPE": "CDROM", "DISK_ID": context["DISK_ID"], "TARGET": context["TARGET"]}
        drives = [*drives, Drive(cdrom, "raw")]
    used: Counter[str] = Counter()
    for drive in sorted(drives, key=lambda drive: drive.disk["TARGET"]):
        bus = disks.bus(vm, drive.disk)
        node = _add_drive(devices, vm, drive, bus, directory)
        if position := order.get(drive.disk["TARGET"]):
            _add(node, "boot", order=position)
        # By itself libvirt puts hda and sda on one SATA port, and sdh on an LSI controller.
        if bus == "sata":
            controller, unit = divmod(used[bus], _SATA_PORTS)
            _add(node, "address", type="drive", controller=controller, unit=unit)
        elif bus == "scsi":
            _add(node, "address", type="drive", controller=0, target=used[bus], unit=0)
        used[bus] += 1
    if used["scsi"]:
        scsi = _add(devices, "controller", type="scsi", index=0, model="virtio-scsi")
        if queues := _queues(vm, section(vm, "FEATURES").get("VIRTIO_SCSI_QUEUES")):
            _add(scsi, "driver", queues=queues)


def _add_drive(devices: Node, vm: Vm, drive: Drive, bus: str, directory: str) -> Node:
    disk, is_cdrom = drive.disk, disks.is_cdrom(drive.disk)
    node = _add(devices, "disk", type="file", device="cdrom" if is_cdrom else "disk")
    queues = disk.get("VIRTIO_BLK_QUEUES") or section(vm, "FEATURES").get("VIRTIO_BLK_QUEUES")
    _add(
        node,
        "driver",
        name="qemu",
        type=drive.format,
        cache=None if disk.get("CACHE") == "default" else disk.get("CACHE"),
        io=disk.get("IO"),
        # Pause on a full datastore, so that no write is lost.
        error_policy=None if is_cdrom else "enospace",
        discard=None if is_cdrom else disk.get("DISCARD", "unmap"),
        queues=_queues(vm, queues) if bus == "virtio" else None,
    )
    _add(node, "source", file=f"{directory}/{disks.file_name(disk)}")
    _add(node, "backingStore")  # none, whatever file of the host the disk's header names
    _add(node, "target", dev=disk["TARGET"], bus=bus)
    if is_cdrom or disks.is_read_only(disk):
        _add(node, "readonly")
    if "SERIAL" in disk:
        _add(node, "serial", disk["SERIAL"])
    return node


def _add_nic(devices: Node, vm: Vm, nic: Mapping[str, str]) -> None:
    node, model = _add(devices, "interface", type="bridge"), nic.get("MODEL", "virtio")
    _add(node, "source", bridge=nic["BRIDGE"])
    _add(node, "mac", address=nic["MAC"])
    _add(node, "target", dev=nic["TARGET"])
    _add(node, "model", type=model)
    if model == "virtio" and (queues := _nic_queues(vm, nic)):
        _add(node, "driver", queues=queues)
    if "ORDER" in nic:
        _add(node, "boot", order=nic["ORDER"])
    else:
        _add(node, "rom", enabled="no")  # the firmware for network boot delays every start


def _add_console(devices: Node, vm: Vm) -> None:
    # Cloud images boot with console=ttyS0, and some panic if writing to it fails.
    _add(devices, "serial", type="pty")
    if graphics := section(vm, "GRAPHICS"):
        _add(
            devices,
            "graphics",
            type=graphics["TYPE"].lower(),
            autoport="no" if "PORT" in graphics else "yes",
            **{key.lower(): graphics.get(key) for key in ("LISTEN", "PORT", "PASSWD", "KEYMAP")},
        )
    _add_video(devices, vm)
    for device in vm.spec.vectors("INPUT"):
        _add(devices, "input", type=device.get("TYPE", "tablet"), bus=device.get("BUS"))


def _add_video(devices: Node, vm: Vm) -> None:
    video = section(vm, "VIDEO")
    model = video.get("TYPE", "auto")
    if model == "auto":
        # libvirt adds a device only for a console, but some boot loaders need one in any case.
        if hardware.is_legacy(vm) or (section(vm, "GRAPHICS") and "VRAM" not in video):
            return
        model = "vga"
    _add(_add(devices, "video"), "model", type=model, vram=video.get("VRAM"))
