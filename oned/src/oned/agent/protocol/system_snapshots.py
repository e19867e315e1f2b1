"""The work on system snapshots, which hold a guest's memory and disks at one moment."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Disk, Machine

Verb = Literal["create-snapshot", "revert-snapshot", "delete-snapshot", "settle-snapshot"]


class SystemSnapshot(TypedDict):
    """Act on the snapshot ``name``. ``disks`` are the VM's writable qcow2 files."""

    action: Verb
    machine: Machine
    name: str
    memory: str
    disks: list[Disk]


def description_file(name: str) -> str:
    """Return the name of the file with libvirt's description of the snapshot ``name``."""
    return f"{name}.xml"
