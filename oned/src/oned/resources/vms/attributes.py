"""The type of each attribute of a VM, for ``allocate``, ``instantiate`` and ``update``.

Names that are not declared are the user's own, and are kept. Rules that involve several attributes
are in ``hardware``, ``disks`` and ``nics``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from oned.config import restricted
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.networks.attributes import LINK
from oned.resources.vms.model import Vm
from oned.template import Template
from oned.template.schema import Fields, Repeated, Schema
from oned.template.types import (
    BOOLEAN,
    IP,
    IP4,
    MAC,
    TEXT,
    UNSUPPORTED,
    BadValue,
    Choice,
    Integer,
    Number,
    Pattern,
    Size,
    Type,
    Unsupported,
    bare,
)

DISKS_MAX = 16
NICS_MAX = 8
INPUTS_MAX = 4
CPUS_MAX = 4096
VCPUS_MAX = 255
"""QEMU needs an IOMMU for more."""

REPEATS_MAX = 32
"""Of any one vector, empty ones included. It is checked first, to bound the time for the rest."""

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


def _unsupported(*names: str) -> dict[str, Unsupported]:
    return dict.fromkeys(names, UNSUPPORTED)


CPU_MODEL = _CpuModel()
TOPOLOGY = ("SOCKETS", "CORES", "THREADS")
SWITCHES = ("ACPI", "APIC", "PAE", "LOCALTIME", "GUEST_AGENT", "PVPANIC")
OF_HOST = ("VN_MAD", "BRIDGE", "BRIDGE_TYPE", "PHYDEV")
"""A NIC always has its network's: the right to use one network opens no other bridge."""

_QUEUES = Pattern(r"auto|[0-9]{1,2}", "auto or a number below 100", lower=True)
_TRANSFER_MODE = Unsupported("ssh", "local", "shared", "qcow2")
_DEV_PREFIX = Pattern(r"[hsv]d", "hd, sd or vd", lower=True)
_TARGET = Pattern(r"[hsv]d[a-z]", "hd, sd or vd and one letter, such as vda", lower=True)

SINGLES: Mapping[str, Type[Any]] = {
    "MEMORY": Size(1),
    "CPU": Number(most=CPUS_MAX, positive=True),
    "VCPU": Integer(1, VCPUS_MAX),
    **dict.fromkeys(("CPU_COST", "MEMORY_COST", "DISK_COST"), Number()),
    "MEMORY_MAX": Size(),
    "MEMORY_SLOTS": Integer(),
    "MEMORY_RESIZE_MODE": Choice("BALLOONING", "HOTPLUG"),
    "VCPU_MAX": Integer(),
    "EMULATOR": Pattern(r"/[\w./+-]{1,255}", "an absolute path"),
    "TM_MAD_SYSTEM": _TRANSFER_MODE,
    "TEMPLATE_ID": TEXT,
}
"""The plain attributes that move to a new VM's TEMPLATE."""

_OS: Fields = {
    "ARCH": Choice("x86_64", "i686", later=("aarch64", "arm64", "ppc64", "ppc64le", "s390x")),
    "MACHINE": Pattern(
        r"pc|q35|ubuntu(-q35)?|pc-(i440fx|q35)-\w[\w.-]{0,50}",
        "pc, q35 or a version of them, such as pc-q35-7.2",
        lower=True,
    ),
    "SD_DISK_BUS": Choice("scsi", "sata"),
    "FIRMWARE": Unsupported("BIOS"),
    "FIRMWARE_SECURE": BOOLEAN,
    **_unsupported("KERNEL", "KERNEL_DS", "INITRD", "INITRD_DS", "BOOTLOADER", "UUID"),
}
_FEATURES: Fields = {
    **dict.fromkeys(SWITCHES, BOOLEAN),
    "VIRTIO_SCSI_QUEUES": _QUEUES,
    "VIRTIO_BLK_QUEUES": _QUEUES,
    "MIGRATE_COMPRESSED": BOOLEAN,
    **_unsupported("HYPERV", "IOTHREADS", "GIC", "RAS", "PCIHOLE64"),
}
_TOPOLOGY: Fields = {
    **dict.fromkeys(TOPOLOGY, Integer(0, VCPUS_MAX)),
    "PIN_POLICY": Unsupported("NONE"),
    "NODE_AFFINITY": Unsupported("-1"),
    **_unsupported("HUGEPAGE_SIZE", "MEMORY_ACCESS"),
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
    **_unsupported("IOMMU", "ATS", "RESOLUTION"),
}

SECTIONS = {
    "OS": Schema(_OS),
    "FEATURES": Schema(_FEATURES),
    "CPU_MODEL": Schema({"MODEL": CPU_MODEL, "FEATURES": UNSUPPORTED}),
    "TOPOLOGY": Schema(_TOPOLOGY),
    "GRAPHICS": Schema(_GRAPHICS, guarded=("TYPE", "LISTEN", "PASSWD", "RANDOM_PASSWD")),
    "VIDEO": Schema(_VIDEO),
    "RAW": Schema({"VALIDATE": BOOLEAN, "DATA": UNSUPPORTED}),
}
"""The vectors that describe the machine. A VM has at most one of each."""

DISK = Schema(
    {
        "SIZE": Size(1),
        "DEV_PREFIX": _DEV_PREFIX,
        "TARGET": _TARGET,
        "READONLY": BOOLEAN,
        "CACHE": Choice("default", "none", "writethrough", "writeback", "directsync", "unsafe"),
        "IO": Choice("threads", "native", "io_uring"),
        "DISCARD": Choice("unmap", "ignore"),
        "VIRTIO_BLK_QUEUES": _QUEUES,
        "SERIAL": Pattern(r"[\w.+-]{1,36}", "up to 36 letters, digits and _.+-"),
        "TM_MAD_SYSTEM": _TRANSFER_MODE,
        "SPARSE": Unsupported("YES"),
        **_unsupported(*restricted.IO_LIMITS, "IOTHREAD", "SHAREABLE", "LUKS_SECRET"),
        **_unsupported("RECOVERY_SNAPSHOT_FREQ", "MOUNT_TAG"),
    },
    guarded=("SIZE", "READONLY", "TOTAL_BYTES_SEC", "TOTAL_IOPS_SEC"),
)
VOLATILE_DISK = Schema(
    {"FORMAT": Choice("raw", "qcow2"), "FS": Choice("ext2", "ext3", "ext4", "xfs")}
)
"""In addition to ``DISK``. The disk of an image has the image's format and file system."""

_NIC = Schema(
    {
        **LINK.fields,
        "IP": IP4,
        "MAC": MAC,
        "MODEL": Choice("virtio", "e1000", "e1000e", "rtl8139", "vmxnet3", "pcnet", "ne2k_pci"),
        "VIRTIO_QUEUES": _QUEUES,
        "NETWORK_MODE": Unsupported("manual", "NO"),
        **dict.fromkeys(OF_HOST, TEXT),
        **_unsupported("SCRIPT", "FLOATING_IP", "FLOATING_ONLY", "PARENT", "EXTERNAL_IP"),
        **_unsupported("IP6_GLOBAL", "IP6_ULA"),
    },
    guarded=LINK.guarded,
)
_INPUT = Schema(
    {"TYPE": Choice("mouse", "tablet", "keyboard"), "BUS": Choice("usb", "ps2", "virtio")}
)
_CONTEXT = Schema(
    {"TARGET": _TARGET, "DEV_PREFIX": _DEV_PREFIX, **_unsupported("FILES", "FILES_DS", "TOKEN")}
)
EXPANDED_CONTEXT = Schema({"NETWORK": BOOLEAN})
"""Checked after variables are replaced."""

_BACKUP_CONFIG = Schema(
    {
        "MODE": Unsupported("FULL"),
        "FS_FREEZE": Unsupported("NONE"),
        "INCREMENT_MODE": Unsupported("CBT"),
        **_unsupported("BACKUP_VOLATILE", "KEEP_LAST", "INTERACTIVE"),
        "DISK_IDS": Unsupported("-1"),
    }
)
"""Forms send these defaults without asking for a backup."""

VECTORS = {
    **SECTIONS,
    "DISK": DISK,
    "NIC": _NIC,
    "NIC_DEFAULT": _NIC,
    "INPUT": _INPUT,
    "CONTEXT": _CONTEXT,
}
"""The vectors that move to a new VM's TEMPLATE."""

VM = Schema(
    {
        **SINGLES,
        **VECTORS,
        "DISK": Repeated(DISK, DISKS_MAX),
        "NIC": Repeated(_NIC, NICS_MAX),
        "INPUT": Repeated(_INPUT, INPUTS_MAX),
        "SUBMIT_ON_HOLD": BOOLEAN,
        **dict.fromkeys(("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "REQUIREMENTS"), TEXT),
        "NAME": TEXT,
        "BACKUP_CONFIG": _BACKUP_CONFIG,
        **_unsupported("PCI", "NUMA_NODE", "NIC_ALIAS", "IOMMU", "TPM", "MEMORY_ENCRYPTION"),
        **_unsupported("VMGROUP", "SCHED_ACTION", "SCHED_RANK", "SCHED_DS_RANK", "RANK"),
        **_unsupported("USER_PRIORITY", "HYPERV_OPTIONS", "HYPERV_TIMERS", "SPICE_OPTIONS"),
        **_unsupported("DEPLOY_ID", "IMPORTED"),
        "VROUTER_ID": Unsupported("-1"),
    },
    guarded=("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "SUBMIT_ON_HOLD"),
)


def validate(vm: Vm, old: Template) -> None:
    """Check the values of ``vm.template`` that are neither in ``old`` nor in ``vm.spec``."""
    new = vm.template
    owner = Schema({"AS_UID": Unsupported(str(vm.uid)), "AS_GID": Unsupported(str(vm.gid))})
    checked = [name for name in new.names() if name in owner.fields or VM.concerns(name)]
    names = {name for name in checked if new.values(name) != old.values(name)}
    for name in sorted(names & VECTORS.keys()):
        if len(new.values(name)) > REPEATS_MAX:
            raise internal_error(f"Too many {name} attributes: more than {REPEATS_MAX}")
    changed = Template.stored(attribute for attribute in new if attribute.name in names)
    for schema in (VM, owner):
        checks.validate(schema, changed, old, vm.spec)


def items(name: str, vector: Mapping[str, str]) -> dict[str, str]:
    """The items of a validated vector that have a value, in canonical form."""
    fields, values = VECTORS[name].fields, VECTORS[name].canonical(vector)
    if not any(map(bare, values.values())):
        return {}
    return {key: it for key, it in values.items() if (it if key in fields else bare(it))}


def take(vm: Vm, name: str) -> list[dict[str, str]]:
    """Remove the vectors ``name`` from the user's template, and return those with any items."""
    found = [values for vector in vm.template.vectors(name) if (values := items(name, vector))]
    vm.template.remove(name)
    return found
