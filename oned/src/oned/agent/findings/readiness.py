"""The conditions without which a host runs no VM."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

FULL_MB = 64
LOW_MB = 1024


class Virtualization(NamedTuple):
    """``domain_types`` are what libvirt offers. ``is_kvm_closed``: /dev/kvm denies the agent."""

    domain_types: Collection[str]
    cpu_flags: Collection[str]
    is_kvm_closed: bool
    install_qemu: str


def virtualization(hypervisor: str, found: Virtualization) -> list[str]:
    if not found.domain_types:
        return [f"libvirt finds no QEMU. Run on the host: {found.install_qemu}"]
    if hypervisor in found.domain_types:
        return []
    if found.is_kvm_closed:
        return [
            (
                "KVM is not available, because oneadmin may not open /dev/kvm."
                " Run on the host: sudo usermod -aG kvm oneadmin"
            )
        ]
    module = "kvm_amd" if "svm" in found.cpu_flags else "kvm_intel"
    return [
        (
            "KVM is not available. For emulation, delete the host and register it with"
            " `onehost create NAME -i qemu -v qemu`. For KVM, enable virtualization in the"
            f" firmware. Run on the host: sudo modprobe {module}"
        )
    ]


def unwritable(directory: str) -> str:
    return (
        f"oneadmin cannot write to {directory}."
        f" Run on the host: sudo install -d -o oneadmin -g oneadmin {directory}"
    )


def space(directory: str, free_mb: int, least_mb: int) -> list[str]:
    """The text has the threshold and not the free space: each new text is a write to the log."""
    if free_mb >= least_mb:
        return []
    return [
        (
            f"{directory} has less than {least_mb} MB free."
            f" To see what uses the space, run on the host: du -xh -d2 {directory}"
        )
    ]
