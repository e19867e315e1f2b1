"""Checks the basic conditions for running VMs, and returns a message with the fix for each
failure.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

FULL_MB = 64
LOW_MB = 1024


class Virtualization(NamedTuple):
    """The host's support for virtualization.

    Attributes:
        domain_types: those that libvirt offers, such as ``kvm``.
        is_kvm_closed: the agent may not open /dev/kvm.
        install_qemu: the command that installs QEMU on this host.
    """

    domain_types: Collection[str]
    cpu_flags: Collection[str]
    is_kvm_closed: bool
    install_qemu: str


def virtualization(hypervisor: str, found: Virtualization) -> list[str]:
    """Return a list with the reason why libvirt does not offer ``hypervisor``; empty if it does."""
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
    """Return the message that oneadmin cannot write to a directory."""
    return (
        f"oneadmin cannot write to {directory}."
        f" Run on the host: sudo install -d -o oneadmin -g oneadmin {directory}"
    )


def space(directory: str, free_mb: int, least_mb: int) -> list[str]:
    """Return a list with one message if less than ``least_mb`` is free, else an empty list.

    The message names the threshold and not the free space, because each new text is a write to the
    Raft log.
    """
    if free_mb >= least_mb:
        return []
    return [
        (
            f"{directory} has less than {least_mb} MB free."
            f" To see what uses the space, run on the host: du -xh -d2 {directory}"
        )
    ]
