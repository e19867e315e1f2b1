"""The attributes that work at every zone level."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from oned.resources.networks.attributes import LINK
from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Fields, Schema
from oned.template.types import (
    BOOLEAN,
    IP,
    IP4,
    MAC,
    TEXT,
    BadValue,
    Choice,
    Integer,
    Number,
    Pattern,
    Size,
    Type,
    bare,
)

DISKS_MAX = 16
NICS_MAX = 8
INPUTS_MAX = 4
CPUS_MAX = 4096
VCPUS_MAX = 255
"""QEMU needs an IOMMU for more."""

_KEYMAPS = Choice(
    *("ar", "bepo", "cz", "da", "de", "de-ch", "en-gb", "en-us", "es", "et", "fi", "fo", "fr"),
    *("fr-be", "fr-ca", "fr-ch", "hr", "hu", "is", "it", "ja", "lt", "lv", "mk", "nl", "no", "pl"),
    *("pt", "pt-br", "ru", "sl", "sv", "th", "tr"),
)
_CPU_MODES = Choice("host-model", "host-passthrough")
_CPU_FAMILIES = Choice(
    *("qemu32", "qemu64", "kvm32", "kvm64", "cpu64", "486", "pentium", "pentium2", "pentium3"),
    *("pentiumpro", "coreduo", "core2duo", "n270", "Conroe", "Penryn", "Nehalem", "Westmere"),
    *("SandyBridge", "IvyBridge", "Haswell", "Broadwell", "Skylake", "Cascadelake", "Cooperlake"),
    *("Icelake", "SapphireRapids", "GraniteRapids", "DiamondRapids", "SierraForest", "Snowridge"),
    *("ClearwaterForest", "Denverton", "KnightsMill", "athlon", "phenom", "EPYC", "Dhyana"),
    *("YongFeng", *(f"Opteron_G{generation}" for generation in range(1, 6))),
)
_CPU_NAME = Pattern(
    r"\w[\w.-]{0,63}", "host-model, host-passthrough or a CPU model of libvirt, such as Haswell"
)


class _CpuModel(Type[str]):
    """A CPU model of libvirt. Only the family is checked: its variants depend on the host."""

    def parse(self, text: str) -> str:
        if mode := _CPU_MODES.read(text, ""):
            return mode
        family, hyphen, variant = _CPU_NAME.parse(text).partition("-")
        if known := _CPU_FAMILIES.read(family, ""):
            return known + hyphen + variant
        raise BadValue(_CPU_NAME.meaning)


class _ListenAddress(Type[str]):
    """An IP address, or the one name that every host resolves to itself."""

    def parse(self, text: str) -> str:
        return "localhost" if bare(text).lower() == "localhost" else str(IP.parse(text))


CPU_MODEL = _CpuModel()
TOPOLOGY = ("SOCKETS", "CORES", "THREADS")
SWITCHES = ("ACPI", "APIC", "PAE", "LOCALTIME", "GUEST_AGENT", "PVPANIC")
OF_HOST = ("VN_MAD", "BRIDGE", "BRIDGE_TYPE", "PHYDEV")
"""A NIC always has its network's: the right to use one network opens no other bridge."""

_QUEUES = Pattern(r"auto|[0-9]{1,2}", "auto or a number below 100", lower=True)
_DEV_PREFIX = Pattern(r"[hsv]d", "hd, sd or vd", lower=True)
_TARGET = Pattern(r"[hsv]d[a-z]", "hd, sd or vd and one letter, such as vda", lower=True)

_SINGLES: Mapping[str, Type[Any]] = {
    "MEMORY": Size(1),
    "CPU": Number(most=CPUS_MAX, positive=True),
    "VCPU": Integer(1, VCPUS_MAX),
    **dict.fromkeys(("CPU_COST", "MEMORY_COST", "DISK_COST"), Number()),
    "MEMORY_MAX": Size(),
    "MEMORY_SLOTS": Integer(),
    "MEMORY_RESIZE_MODE": Choice("BALLOONING", "HOTPLUG"),
    "VCPU_MAX": Integer(),
    "EMULATOR": Pattern(r"/[\w./+-]{1,255}", "an absolute path"),
    "TEMPLATE_ID": TEXT,
}
_OS: Fields = {
    "MACHINE": Pattern(
        r"pc|q35|ubuntu(-q35)?|pc-(i440fx|q35)-\w[\w.-]{0,50}",
        "pc, q35 or a version of them, such as pc-q35-7.2",
        lower=True,
    ),
    "SD_DISK_BUS": Choice("scsi", "sata"),
    "FIRMWARE_SECURE": BOOLEAN,
}
_FEATURES: Fields = {
    **dict.fromkeys(SWITCHES, BOOLEAN),
    "VIRTIO_SCSI_QUEUES": _QUEUES,
    "VIRTIO_BLK_QUEUES": _QUEUES,
    "MIGRATE_COMPRESSED": BOOLEAN,
}
_GRAPHICS: Fields = {
    "TYPE": Choice("VNC", "SPICE", "NONE", later=("SDL", "VMRC")),
    "LISTEN": _ListenAddress(),
    "PORT": Integer(5900, 65535),
    "PASSWD": TEXT,
    "RANDOM_PASSWD": BOOLEAN,
    "KEYMAP": _KEYMAPS,
}
_VIDEO: Fields = {
    "TYPE": Choice("auto", "none", "vga", "cirrus", "virtio"),
    "VRAM": Size(1024, 256 * 1024, "KB"),  # memory of the host that no quota counts
}

_DISK: Fields = {
    "SIZE": Size(1),
    "DEV_PREFIX": _DEV_PREFIX,
    "TARGET": _TARGET,
    "READONLY": BOOLEAN,
    "CACHE": Choice("default", "none", "writethrough", "writeback", "directsync", "unsafe"),
    "IO": Choice("threads", "native", "io_uring"),
    "DISCARD": Choice("unmap", "ignore"),
    "VIRTIO_BLK_QUEUES": _QUEUES,
    "SERIAL": Pattern(r"[\w.+-]{1,36}", "up to 36 letters, digits and _.+-"),
}
_NIC: Fields = {
    **LINK.fields,
    "IP": IP4,
    "MAC": MAC,
    "MODEL": Choice("virtio", "e1000", "e1000e", "rtl8139", "vmxnet3", "pcnet", "ne2k_pci"),
    "VIRTIO_QUEUES": _QUEUES,
    **dict.fromkeys(OF_HOST, TEXT),
}

VOLATILE_DISK = Schema(
    {"FORMAT": Choice("raw", "qcow2"), "FS": Choice("ext2", "ext3", "ext4", "xfs")}
)
"""In addition to ``DISK``. The disk of an image has the image's format and file system."""

EXPANDED_CONTEXT = Schema({"NETWORK": BOOLEAN})
"""Checked after variables are replaced."""

CORE = Topic(
    singles=_SINGLES,
    sections={
        "OS": _OS,
        "FEATURES": _FEATURES,
        "CPU_MODEL": {"MODEL": CPU_MODEL},
        "TOPOLOGY": dict.fromkeys(TOPOLOGY, Integer(0, VCPUS_MAX)),
        "GRAPHICS": _GRAPHICS,
        "VIDEO": _VIDEO,
        "RAW": {"VALIDATE": BOOLEAN},
    },
    devices={
        "DISK": _DISK,
        "NIC": _NIC,
        "INPUT": {
            "TYPE": Choice("mouse", "tablet", "keyboard"),
            "BUS": Choice("usb", "ps2", "virtio"),
        },
        "CONTEXT": {"TARGET": _TARGET, "DEV_PREFIX": _DEV_PREFIX},
    },
    most={"DISK": DISKS_MAX, "NIC": NICS_MAX, "INPUT": INPUTS_MAX},
    others={
        "SUBMIT_ON_HOLD": BOOLEAN,
        **dict.fromkeys(("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "REQUIREMENTS"), TEXT),
        "NAME": TEXT,
    },
)
