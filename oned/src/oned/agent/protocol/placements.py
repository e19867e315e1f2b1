"""The work that gives a VM to a host or takes it away, other than by a migration."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Disk, Location, Machine


class _HandoverOptions(TypedDict, total=False):
    with_volumes: bool
    evicts: bool
    """Another host that had the VM is fenced, so its claims on the volumes are void."""


class Handover(_HandoverOptions):
    """Take or give up a VM.

    activate    take over its volumes, so that orders of earlier epochs are rejected on every host
    deactivate  give up the volumes of a guest that does not run, so that another host can have them
    release     destroy its domain, clean up its network, and deactivate; no volume changes
    delete      delete its directory, and ``with_volumes`` its other disks, unless they are in use
    """

    action: Literal["activate", "deactivate", "release", "delete"]
    machine: Machine


class TakeOver(TypedDict):
    """Take over a VM whose former host is fenced.

    Attributes:
        disks: the CD-ROMs for a new directory on this host; None if the directory is shared.
        port: the console's new port; 0 if it stays the same.
        former_epoch: that of the fenced host, which may have been creating or deleting the VM.
    """

    action: Literal["take-over"]
    machine: Machine
    disks: list[Disk] | None
    port: int
    former_epoch: int


class Reserve(TypedDict):
    """Create the VM's directory on a storage host, or on a datastore that ``is_mounted``."""

    action: Literal["reserve"]
    machine: Machine
    is_mounted: bool
    size_mb: int


class _TransferOptions(TypedDict, total=False):
    links: list[Disk]


class Transfer(_TransferOptions):
    """Copy the VM's files to the directory ``stored``, or from it.

    There is none if its own directory ``is_shared``, or has nothing that must be kept.
    ``migration`` marks a fetched directory as incomplete, until ``adopt`` or ``discard``.
    ``links`` are created again instead of being copied. With any, ``stored`` is on a mount.
    """

    action: Literal["store", "fetch"]
    machine: Machine
    stored: Location | None
    is_shared: bool
    migration: str
