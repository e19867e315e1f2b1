"""The orders that change or copy disks and images, and the unit of their sizes."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Disk, Location, Machine

MB = 1 << 20


def megabytes(size: int) -> int:
    """Convert bytes to MB (2**20 bytes), rounding up."""
    return -(-size // MB)


class DiskWork(TypedDict):
    """Create a disk, copy it back to its ``source``, or delete it."""

    action: Literal["create-disk", "save-disk", "delete-disk"]
    machine: Machine
    disk: Disk


Verb = Literal[
    "resize-disk",
    "create-disk-snapshot",
    "revert-disk-snapshot",
    "delete-disk-snapshot",
    "export-disk",
    "settle-disk",
]


class _ChangeOptions(TypedDict, total=False):
    snapshot: int
    image: Location


class ChangeDisk(_ChangeOptions):
    """Act on one disk. ``device`` is its name in the domain, or empty if it is read-only.

    resize-disk  grow it to its ``size_mb``
    export-disk  copy it or its ``snapshot`` to a new ``image``
    settle-disk  clean up the disk and an export's ``image``; report ``size_mb`` and ``snapshots``
    """

    action: Verb
    machine: Machine
    disk: Disk
    device: str


class _CopyOptions(TypedDict, total=False):
    snapshot: int


class DiskCopy(_CopyOptions):
    """A disk or its ``snapshot``, and the new image for it.

    ``device`` is its name in the domain if a guest may be writing to it, and otherwise empty.
    """

    disk: Disk
    device: str
    image: Location


CopyVerb = Literal["capture-disks", "export-disks", "discard-exports"]


class CopyDisks(TypedDict):
    """Copy disks, as they are at one instant, to new images.

    capture-disks    capture those with a ``device``; the details have the packed ``variables`` of
                     ``variables_file``, or [] if that is unnamed or not in the VM's directory
    export-disks     create the images, and delete the captures
    discard-exports  clean up after either was interrupted

    The capture fails unless ``is_live`` says rightly whether the guest runs.
    """

    action: CopyVerb
    machine: Machine
    copies: list[DiskCopy]
    variables_file: str
    is_live: bool


class ChangeImage(TypedDict):
    """Revert an image that no VM uses to its one listed snapshot, or delete the listed ones."""

    action: Literal["revert-image", "delete-image-snapshots"]
    image: Location
    format: str
    snapshots: list[int]
