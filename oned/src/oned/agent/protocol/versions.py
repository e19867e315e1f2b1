"""Declares the operations that need a newer libvirt than a host must have.

``onehost check`` names those that a host lacks, and the agent's errors use the same words.
"""

from __future__ import annotations

from typing import NamedTuple


class Operation(NamedTuple):
    """An operation, the programs that it needs, and what works without them."""

    name: str
    instead: str
    libvirt: tuple[int, int]
    qemu: str = ""

    @property
    def refusal(self) -> str:
        """The message for a host whose programs are older."""
        qemu = f" and QEMU {self.qemu}" if self.qemu else ""
        major, minor = self.libvirt
        return f"{self.name} needs libvirt {major}.{minor}{qemu} or later. {self.instead}"


LIVE_CAPTURE = Operation(
    "A backup or clone of a running VM's disk files", "Power the VM off first", (7, 2)
)
LIVE_INCREMENT = Operation(
    "An incremental backup of a running VM's disk files", "Power the VM off first", (7, 6), "6.1"
)
LIVE_DISK_MOVE = Operation(
    "A live migration to another datastore of the same host",
    "Migrate the VM cold, or to another host",
    (8, 0),
)
OPERATIONS = (LIVE_CAPTURE, LIVE_INCREMENT, LIVE_DISK_MOVE)
