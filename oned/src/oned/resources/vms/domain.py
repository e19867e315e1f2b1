"""A VM as libvirt's domain XML.

No path in it comes from a user, except EMULATOR, which is a restricted attribute.
"""

from __future__ import annotations

import re
from decimal import Decimal
from math import ceil

from lxml import etree
from lxml.etree import _Element as Node

from oned.agent.protocol import Machine
from oned.model.common.checks import is_yes
from oned.resources.vms import addresses, attributes, device_xml, disks, hardware
from oned.resources.vms.addresses import Layout
from oned.resources.vms.device_xml import Drive, add, add_address
from oned.resources.vms.hardware import section
from oned.resources.vms.model import Vm
from oned.template import Template

_SHARES = {"1": (1024, 262_144), "2": (100, 10_000)}
"""By version of cgroups: the weight of one CPU, and the highest."""

_CONTROLLER = re.compile(r"(sata|usb|virtio-serial)([0-9])")


def build_xml(vm: Vm, machine: Machine, drives: list[Drive], host: Template, cpu_model: str) -> str:
    """The domain on the host of the VM's record, whose template is ``host``."""
    root = etree.Element("domain", type="kvm" if vm.current_history.vm_mad == "kvm" else "qemu")
    add(root, "name", machine["domain"])
    add(root, "uuid", machine["uuid"])
    add(root, "title", " ".join(vm.name.split()))
    add(root, "memory", vm.spec.get("MEMORY"), unit="MiB")
    _add_cpu(root, vm, host, cpu_model)
    system, features = section(vm, "OS"), section(vm, "FEATURES")
    add(add(root, "os"), "type", "hvm", arch=system.get("ARCH"), machine=system.get("MACHINE"))
    enabled = add(root, "features")
    for name in ("ACPI", "APIC", "PAE"):
        if is_yes(features, name, default=name == "ACPI"):
            add(enabled, name.lower())
    add(root, "clock", offset="localtime" if is_yes(features, "LOCALTIME") else "utc")
    # A crashed domain that libvirt destroyed would look like a guest that powered itself off.
    add(root, "on_crash", "preserve")
    power = add(root, "pm")  # no action wakes a sleeping guest
    add(power, "suspend-to-mem", enabled="no")
    add(power, "suspend-to-disk", enabled="no")

    devices = add(root, "devices")
    if emulator := vm.spec.get("EMULATOR") or host.get("EMULATOR"):
        add(devices, "emulator", emulator)
    layout = addresses.layout(vm)
    _add_drives(devices, vm, drives, machine, layout)
    _add_controllers(devices, vm, layout)
    devices.extend(device_xml.build_nic(vm, nic, layout) for nic in vm.spec.vectors("NIC"))
    _add_console(devices, vm, layout)
    if hardware.has_guest_agent(vm):
        channel = add(devices, "channel", type="unix")
        add(channel, "target", type="virtio", name="org.qemu.guest_agent.0")
    if is_yes(features, "PVPANIC"):  # not by default: it keeps a guest from rebooting itself
        add(devices, "panic", model="isa")
    return device_xml.to_text(root)


def _add_cpu(root: Node, vm: Vm, host: Template, model: str) -> None:
    add(root, "vcpu", str(hardware.vcpus(vm)))
    # libvirt refuses shares on a host without the CPU controller.
    if scale := _SHARES.get(host.get("CGROUPS_VERSION")):
        per_cpu, most = scale
        shares = ceil(Decimal(vm.spec.get("CPU")) * per_cpu)
        add(add(root, "cputune"), "shares", str(max(2, min(shares, most))))
    topology = section(vm, "TOPOLOGY")
    if not model and "CORES" not in topology:
        return
    cpu = add(root, "cpu")
    if model == "host-passthrough" and root.get("type") == "qemu":
        cpu.set("mode", "maximum")  # an emulator cannot pass the host's CPU through
    elif model in {"host-passthrough", "host-model"}:
        cpu.set("mode", model)
    elif model:
        add(cpu, "model", model, fallback="forbid")
    if "CORES" in topology:
        add(cpu, "topology", **{key.lower(): topology[key] for key in attributes.TOPOLOGY})


def boot_disks(vm: Vm, drives: list[Drive]) -> list[str]:
    """The IDs of the drives to boot from without OS/BOOT: one disk, then one CD.

    Those from before the last attach are preferred, then those with an operating system.
    """
    former = section(vm, "OS").get(hardware.BOOT_DISKS, "").split()
    ranked = sorted(
        drives,
        key=lambda it: (it.disk["DISK_ID"] not in former, not it.is_system, it.disk["TARGET"][2:]),
    )
    fixed = [drive.disk["DISK_ID"] for drive in ranked if not disks.is_cdrom(drive.disk)]
    cdroms = [drive.disk["DISK_ID"] for drive in ranked if disks.is_cdrom(drive.disk)]
    return fixed[:1] + cdroms[:1]


def _boot_order(vm: Vm, drives: list[Drive]) -> dict[str, int]:
    """By DISK_ID. The devices that OS/BOOT names may all have been detached."""
    given = {it.disk["DISK_ID"]: int(it.disk["ORDER"]) for it in drives if "ORDER" in it.disk}
    if given or any("ORDER" in nic for nic in vm.spec.vectors("NIC")):
        return given
    return {disk_id: order for order, disk_id in enumerate(boot_disks(vm, drives), 1)}


def _add_drives(
    devices: Node, vm: Vm, drives: list[Drive], machine: Machine, layout: Layout
) -> None:
    order = _boot_order(vm, drives)
    if context := section(vm, "CONTEXT"):
        drives = [*drives, device_xml.context_drive(context)]
    for drive in sorted(drives, key=lambda drive: drive.disk["TARGET"]):
        devices.append(node := device_xml.build_drive(vm, drive, machine, layout))
        if position := order.get(drive.disk["DISK_ID"]):
            add(node, "boot", order=position)


def _add_controllers(devices: Node, vm: Vm, layout: Layout) -> None:
    """Also declares what libvirt would add itself, or that would move into a detached slot."""
    if addresses.has_scsi(layout):
        devices.append(device_xml.build_scsi_controller(vm, layout))
    if ports := addresses.root_ports(vm, layout):
        add(devices, "controller", type="pci", index=0, model="pcie-root")
        for index in range(1, ports + 1):
            add(devices, "controller", type="pci", index=index, model="pcie-root-port")
    for key, address in layout.items():
        if key == addresses.BALLOON:
            add_address(add(devices, "memballoon", model="virtio"), vm, address)
        elif found := _CONTROLLER.fullmatch(key):
            model = "qemu-xhci" if key == addresses.USB else None
            node = add(devices, "controller", type=found[1], index=found[2], model=model)
            add_address(node, vm, address)


def _add_console(devices: Node, vm: Vm, layout: Layout) -> None:
    # Cloud images boot with console=ttyS0, and some panic if writing to it fails.
    add(devices, "serial", type="pty")
    if graphics := section(vm, "GRAPHICS"):
        add(
            devices,
            "graphics",
            type=graphics["TYPE"].lower(),
            autoport="no" if "PORT" in graphics else "yes",
            **{key.lower(): graphics.get(key) for key in ("LISTEN", "PORT", "PASSWD", "KEYMAP")},
        )
    _add_video(devices, vm)
    for number, device in enumerate(vm.spec.vectors("INPUT")):
        node = add(devices, "input", type=device.get("TYPE", "tablet"), bus=device.get("BUS"))
        add_address(node, vm, layout.get(f"input{number}"))


def _add_video(devices: Node, vm: Vm) -> None:
    video = section(vm, "VIDEO")
    model = video.get("TYPE", "auto")
    if model == "auto":
        # libvirt adds a device only for a console, but some boot loaders need one in any case.
        if hardware.is_legacy(vm) or (section(vm, "GRAPHICS") and "VRAM" not in video):
            return
        model = "vga"
    add(add(devices, "video"), "model", type=model, vram=video.get("VRAM"))
