"""The orders about backups. ``oned.agent.protocol`` has the rules for changing them.

A backup has a qcow2 file ``disk.<disk id>.<increment id>`` for each disk, and the VM in
``vm.xml``, as in OpenNebula. The files of an increment hold only the changed clusters.
"""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Disk, Location, Machine
from oned.agent.protocol.firmware import TpmKeys
from oned.agent.protocol.repositories import Repository

DESCRIPTION = "vm.xml"
"""Holds the VM's XML in base64."""

RECORD = "vm.record"
"""Holds the VM's sealed record. A backup may lack it."""

DUMMY_SOURCE = "dummy-backup-id"
"""The source of a backup that has no files."""


def file_name(disk: str, increment: int) -> str:
    """Return the name of a disk's file in an increment, such as ``disk.0.2`` for ``disk.0``."""
    return f"{disk}.{increment}"


def staged(staging: str, vm: int) -> str:
    """Return the directory under ``staging`` for the backup files of the VM with the ID ``vm``.

    OpenNebula reads the VM's ID from this path.
    """
    return f"{staging}/{vm}/backup"


class Link(TypedDict):
    """A backup in a chain: its increment's id, and its name in the repository."""

    id: int
    source: str


class SourceDisk(TypedDict):
    """A disk to back up. ``device`` is its name in the domain."""

    disk: Disk
    device: str


class _FirmwareOptions(TpmKeys, total=False):
    variables_kind: str
    """Names the VM's firmware; "" for BIOS. Without it, its ``state_files`` are ignored."""


class _CaptureOptions(_FirmwareOptions, total=False):
    may_pause: bool
    spared: str


class Capture(_CaptureOptions):
    """Copy the disks of a VM, as they are at one moment, to the ``staging`` directory.

    The result has ``size_mb``, or ``is_broken`` in its details if changes were not tracked.

    Attributes:
        label: names this backup and its checkpoint.
        parent: the checkpoint whose changes are copied; empty for a full backup.
        tracks: keep the checkpoint for the next increment.
        is_live: the guest must be running, and otherwise off.
        freeze: NONE, AGENT or SUSPEND.
        may_pause: pause the guest briefly if one command cannot capture all disks.
        spared: the checkpoint of a chain that this backup is no part of, and must not end.

    ``discard-capture`` ends the copy and deletes all that it has left.
    """

    action: Literal["capture", "discard-capture"]
    machine: Machine
    disks: list[SourceDisk]
    staging: str
    vm: int
    label: str
    parent: str
    increment: int
    tracks: bool
    is_live: bool
    freeze: str
    description: str


class Await(TypedDict):
    """Do nothing until the order's time is over, unless a guest that should run does not."""

    action: Literal["await-backup"]
    machine: Machine
    is_live: bool


class Store(TypedDict):
    """Move a staging directory into a repository that has the backups ``parents``.

    The result's details have the ``source``, or ``is_broken`` if a parent is missing.
    ``discard-backup`` deletes both the directory and what was stored of it.
    """

    action: Literal["store-backup", "discard-backup"]
    repository: Repository
    staging: str
    vm: int
    label: str
    parents: list[Link]


class Merge(TypedDict):
    """Store the beginning of a chain as one full backup, and delete nothing.

    The result has ``size_mb``, and the ``source`` in its details.
    """

    action: Literal["merge-backups"]
    repository: Repository
    staging: str
    vm: int
    label: str
    chain: list[Link]


class Delete(TypedDict):
    """Delete backups. Missing ones count as deleted."""

    action: Literal["delete-backups"]
    repository: Repository
    sources: list[str]


class RestoreDisks(_FirmwareOptions):
    """Give the disks of a VM that is off the content of a chain.

    ``unrestored`` in the result's details says why saved UEFI variables or a TPM were unusable.
    ``settle-restore`` deletes what an interrupted restore has left.
    """

    action: Literal["restore-disks", "settle-restore"]
    machine: Machine
    disks: list[Disk]
    repository: Repository
    chain: list[Link]


class _RestoreImageOptions(TypedDict, total=False):
    volume: Location
    spare_mb: int


class RestoreImage(_RestoreImageOptions):
    """Create an image at ``path``, or as ``volume``, from one disk of a chain.

    That may exceed ``size_mb`` by ``spare_mb``. The image then gets its size.
    """

    action: Literal["restore-image"]
    path: str
    format: str
    size_mb: int
    disk: str
    repository: Repository
    chain: list[Link]
