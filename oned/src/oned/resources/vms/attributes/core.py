"""Capacity, devices and scheduling."""

from collections.abc import Mapping
from typing import Any

from oned.resources.networks.attributes import LINK
from oned.resources.settings.vm_settings import fields
from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Fields, Schema
from oned.template.types import (
    BOOLEAN,
    IP4,
    MAC,
    TEXT,
    Choice,
    Integer,
    Number,
    Pattern,
    Size,
    Type,
)

DISKS_MAX = 16
NICS_MAX = 8
INPUTS_MAX = 4
CPUS_MAX = 4096
VCPUS_MAX = 255
"""QEMU needs an IOMMU for more."""

TOPOLOGY = ("SOCKETS", "CORES", "THREADS")
OF_HOST = ("VN_MAD", "BRIDGE", "BRIDGE_TYPE", "PHYDEV")
"""Items that a NIC always gets from its network, so that users cannot reach another bridge."""

_DEV_PREFIX = Pattern(r"[hsv]d", "hd, sd or vd", lower=True)
_TARGET = Pattern(r"[hsv]d[a-z]", "hd, sd or vd and one letter, such as vda", lower=True)

_SINGLES: Mapping[str, Type[Any]] = {
    "MEMORY": Size(1),
    "CPU": Number(most=CPUS_MAX, positive=True),
    "VCPU": Integer(1, VCPUS_MAX).tolerating(Integer(1, CPUS_MAX)),
    **dict.fromkeys(("CPU_COST", "MEMORY_COST", "DISK_COST"), Number()),
    "MEMORY_MAX": Size().lenient(),
    "MEMORY_SLOTS": Integer().lenient(),
    "MEMORY_RESIZE_MODE": Choice("BALLOONING", "HOTPLUG").lenient(),
    "VCPU_MAX": Integer().lenient(),
    "EMULATOR": fields.EMULATOR,
    "TEMPLATE_ID": TEXT,
}
_GRAPHICS: Fields = {
    "TYPE": Choice("VNC", "SPICE", "NONE", later=("SDL", "VMRC")),
    **fields.GRAPHICS,
    "KEYMAP": fields.GRAPHICS["KEYMAP"].lenient(),  # QEMU does not start with one that it lacks
    "PORT": Integer(5900, 65535),
    "PASSWD": TEXT,
    "GENERATED_PASSWD": TEXT,
    "KNOWN_TO_FORMER_OWNER": TEXT,
    "RANDOM_PASSWD": BOOLEAN.lenient("YES"),
}
_DISK: Fields = {
    "SIZE": Size(1),
    "DEV_PREFIX": _DEV_PREFIX,
    "TARGET": _TARGET,
    "READONLY": BOOLEAN.lenient("NO"),
    "BACKUP": BOOLEAN.lenient("YES"),
    **fields.DISK,
    "VIRTIO_BLK_QUEUES": fields.QUEUES,
    "SERIAL": Pattern(r"[\w.+-]{1,36}", "up to 36 letters, digits and _.+-"),
}
_NIC: Fields = {
    **LINK.fields,
    "IP": IP4,
    "MAC": MAC,
    **fields.NIC,
    **dict.fromkeys(OF_HOST, TEXT),
}

FILE_SYSTEM = Choice("ext2", "ext3", "ext4", "xfs")

VOLATILE_DISK = Schema({"FORMAT": Choice("raw", "qcow2"), "FS": FILE_SYSTEM})
"""In addition to ``DISK``. The disk of an image has the image's format and file system."""

EXPANDED_CONTEXT = Schema({"NETWORK": BOOLEAN.lenient("NO")})
"""Checked after variables are replaced."""

CORE = Topic(
    singles=_SINGLES,
    sections={
        "FEATURES": {"MIGRATE_COMPRESSED": BOOLEAN.lenient()},
        "TOPOLOGY": dict.fromkeys(TOPOLOGY, Integer(0, CPUS_MAX)),
        "GRAPHICS": _GRAPHICS,
        "RAW": {"VALIDATE": BOOLEAN.lenient()},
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
        "SUBMIT_ON_HOLD": BOOLEAN.lenient(),
        **dict.fromkeys(("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "REQUIREMENTS"), TEXT),
        "NAME": TEXT,
    },
)
