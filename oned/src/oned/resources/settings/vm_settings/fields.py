"""The types of the attributes that describe a VM's machine.

Each type's ``parse`` returns a value in canonical form, or raises ``BadValue``.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from oned.template.types import (
    BOOLEAN,
    IP,
    UNSUPPORTED,
    BadValue,
    Choice,
    Integer,
    ListOf,
    Pattern,
    Size,
    Type,
    bare,
)

type Items = Mapping[str, Type[Any]]

ARM = "aarch64"
SWITCHES = ("ACPI", "APIC", "PAE", "LOCALTIME", "GUEST_AGENT", "PVPANIC")
DIRECT_CACHES = ("none", "directsync")

_ARM_CPUS = ("cortex", "neoverse", "a64fx")
_KEYMAPS = Choice(
    *("ar", "bepo", "cz", "da", "de", "de-ch", "en-gb", "en-us", "es", "et", "fi", "fo", "fr"),
    *("fr-be", "fr-ca", "fr-ch", "hr", "hu", "is", "it", "ja", "lt", "lv", "mk", "nl", "no", "pl"),
    *("pt", "pt-br", "ru", "sl", "sv", "th", "tr"),
)
CPU_MODES = Choice("host-model", "host-passthrough")
_CPU_FAMILIES = Choice(
    *("qemu32", "qemu64", "kvm32", "kvm64", "cpu64", "486", "pentium", "pentium2", "pentium3"),
    *("pentiumpro", "coreduo", "core2duo", "n270", "Conroe", "Penryn", "Nehalem", "Westmere"),
    *("SandyBridge", "IvyBridge", "Haswell", "Broadwell", "Skylake", "Cascadelake", "Cooperlake"),
    *("Icelake", "SapphireRapids", "GraniteRapids", "DiamondRapids", "SierraForest", "Snowridge"),
    *("ClearwaterForest", "Denverton", "KnightsMill", "athlon", "phenom", "EPYC", "Dhyana"),
    *("YongFeng", *(f"Opteron_G{generation}" for generation in range(1, 6)), *_ARM_CPUS),
)
_CPU_NAME = Pattern(
    r"\w[\w.-]{0,63}", "host-model, host-passthrough or a CPU model of libvirt, such as Haswell"
)


class _CpuModel(Type[str]):
    """A CPU model of libvirt. Only the family is checked: its variants depend on the host."""

    def parse(self, text: str) -> str:
        """Return a libvirt CPU mode, or a model name with its family spelled canonically.

        Raises ``BadValue`` for a malformed name or an unknown family.
        """
        if mode := CPU_MODES.read(text, ""):
            return mode
        family, hyphen, variant = _CPU_NAME.parse(text).partition("-")
        if known := _CPU_FAMILIES.read(family, ""):
            return known + hyphen + variant
        raise BadValue(_CPU_NAME.meaning)


class _ListenAddress(Type[str]):
    """An IP address, or the one name that every host resolves to itself."""

    def parse(self, text: str) -> str:
        """Return "localhost" or a normalized IP address."""
        return "localhost" if bare(text).lower() == "localhost" else str(IP.parse(text))


class _Architecture(Choice):
    def parse(self, text: str) -> str:
        """Return one of the allowed architectures, accepting arm64 for aarch64."""
        return super().parse(ARM if bare(text).lower() == "arm64" else text)


class _Firmware(Type[str]):
    """BIOS, UEFI or a path. Any user may set it, so only a firmware package's paths are allowed."""

    _KINDS = Choice("BIOS", "UEFI")
    _PATH = Pattern(
        r"/usr/share/(OVMF|AAVMF|edk2/\w{1,16})/(OVMF|AAVMF)_CODE[\w.]{0,32}\.fd",
        "BIOS, UEFI or the path of OVMF or AAVMF, such as /usr/share/OVMF/OVMF_CODE_4M.fd",
    )

    def parse(self, text: str) -> str:
        """Return BIOS, UEFI, or the path of a packaged OVMF or AAVMF file."""
        return self._KINDS.read(text, "") or self._PATH.parse(text)


@dataclass(frozen=True)
class OrOff(Type[str]):
    """A value of ``kind``, or any spelling of NO or 0, which also overrides a default."""

    kind: Type[Any]

    def parse(self, text: str) -> str:
        """Return a spelling of "off" as it is, and any other value in the canonical form of
        ``kind``.
        """
        return bare(text) if is_off(text) else self.kind.format(self.kind.parse(text))


def is_off(text: str) -> bool:
    """Return True if the text switches a feature off, as NO or 0 does."""
    return UNSUPPORTED.read(text, None) is not None


def is_arm_cpu(model: str) -> bool:
    return model.startswith(_ARM_CPUS)


def valid_items(kinds: Items, given: Mapping[str, str]) -> dict[str, str]:
    """Return the items of ``given`` that are valid for their type in ``kinds``, in canonical form.

    Unknown and malformed items are left out.
    """
    values = {key: kinds[key].read(text, None) for key, text in given.items() if key in kinds}
    return {key: kinds[key].format(value) for key, value in values.items() if value is not None}


CPU_MODEL = _CpuModel()
CPU_FEATURES = ListOf(
    Pattern(r"[+-]?\w[\w.-]{0,39}", "a CPU flag such as aes, or -aes", lower=True), most=256
)
EMULATOR = Pattern(r"/[\w./+-]{1,255}", "an absolute path")
IO_THREADS = OrOff(Integer(0, 64))
QUEUES = Pattern(r"auto|[0-9]{1,2}", "auto or a number below 100", lower=True)

OS: Items = {
    "ARCH": _Architecture("x86_64", "i686", ARM, later=("ppc64", "ppc64le", "s390x")),
    "MACHINE": Pattern(
        r"pc|q35|virt|ubuntu(-q35)?|(pc-i440fx|pc-q35|virt)-\w[\w.-]{0,50}",
        "pc, q35, virt or a version of them, such as pc-q35-7.2",
        lower=True,
    ),
    "SD_DISK_BUS": Choice("scsi", "sata"),
    "FIRMWARE": _Firmware(),
    "FIRMWARE_SECURE": BOOLEAN,
}
FEATURES: Items = {
    **dict.fromkeys((*SWITCHES, "HYPERV"), BOOLEAN),
    "VIRTIO_SCSI_QUEUES": QUEUES,
    "VIRTIO_BLK_QUEUES": QUEUES,
    "IOTHREADS": IO_THREADS,
    "GIC": OrOff(Choice("2", "3", "host")),
}
CPU: Items = {"MODEL": CPU_MODEL, "FEATURES": OrOff(CPU_FEATURES)}
TPM: Items = {"MODEL": OrOff(Choice("tpm-crb", "tpm-tis"))}
GRAPHICS: Items = {"LISTEN": _ListenAddress(), "KEYMAP": _KEYMAPS}
VIDEO: Items = {
    "TYPE": Choice("auto", "none", "vga", "cirrus", "virtio", "qxl"),
    "VRAM": Size(1024, 256 * 1024, "KB"),  # memory of the host that no quota counts
    "RESOLUTION": OrOff(
        Pattern(r"[1-9]\d{2,3}x[1-9]\d{2,3}", "a size such as 1920x1080", lower=True)
    ),
    "IOMMU": BOOLEAN,
    "ATS": BOOLEAN,
}
DISK: Items = {
    "CACHE": Choice("default", "none", "writethrough", "writeback", "directsync", "unsafe"),
    "IO": Choice("threads", "native", "io_uring"),
    "DISCARD": Choice("unmap", "ignore"),
}
NIC: Items = {
    "MODEL": Choice("virtio", "e1000", "e1000e", "rtl8139", "vmxnet3", "pcnet", "ne2k_pci"),
    "VIRTIO_QUEUES": QUEUES,
}
