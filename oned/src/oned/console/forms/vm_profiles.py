"""Declares the guest systems that the installation form offers, and the hardware of each."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple


class Devices(NamedTuple):
    """A choice of device models: its texts, the DEV_PREFIX of disk and ISO, and the NIC's MODEL."""

    label: str
    detail: str
    disk: str
    iso: str
    nic: str


@dataclass(frozen=True, kw_only=True)
class Profile:
    """The hardware that suits a guest system. The first of each choice is the default.

    Attributes:
        summary: what the form says about the hardware.
        sizes: the proposed sizes by field name, in MB or as a count.
        requires_sizes: the usual installer refuses anything smaller, so the form warns of that.
        has_one_socket: all vCPUs are cores of one socket.
        vectors: further attributes of the VM.
        notes: advice for the installation.
    """

    label: str
    summary: str
    firmwares: tuple[str, ...]
    devices: Mapping[str, Devices]
    sizes: Mapping[str, int]
    requires_sizes: bool = False
    has_one_socket: bool = False
    vectors: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    notes: tuple[str, ...] = ()


LINUX = Profile(
    label="Linux",
    summary="Also for other systems, with the firmware and devices that you choose below.",
    # BIOS needs no package on hosts, allows system snapshots, and ejects while the VM runs.
    firmwares=("BIOS", "UEFI"),
    devices={
        "virtio": Devices("VirtIO", "Linux, BSD", "vd", "sd", "virtio"),
        "emulated": Devices("Emulated", "slower; needs no drivers", "hd", "hd", "e1000"),
    },
    sizes={"VCPU": 2, "MEMORY": 2048, "NEW_DISK": 20 * 1024},
)

WINDOWS_11 = Profile(
    label="Windows 11",
    summary="With UEFI, Secure Boot and a TPM 2.0.",
    firmwares=("UEFI",),
    devices={
        "emulated": Devices("Emulated", "needs no drivers", "hd", "hd", "e1000e"),
        "virtio": Devices("VirtIO", "needs the virtio-win ISO", "vd", "hd", "virtio"),
    },
    sizes={"VCPU": 2, "MEMORY": 4096, "NEW_DISK": 64 * 1024},
    requires_sizes=True,
    has_one_socket=True,  # Its desktop editions use only one or two sockets.
    vectors={
        "OS": {"ARCH": "x86_64", "MACHINE": "q35", "FIRMWARE_SECURE": "YES"},
        "TPM": {"MODEL": "tpm-crb"},
        "FEATURES": {"HYPERV": "YES", "LOCALTIME": "YES"},
        "VIDEO": {"TYPE": "vga"},  # libvirt's default, Cirrus, has too few pixels.
    },
    notes=(
        (
            "Press a key when the screen asks for one, to boot from the ISO. If you miss that, send"
            " Ctrl+Alt+Del."
        ),
    ),
)

PROFILES = {"linux": LINUX, "windows11": WINDOWS_11}
