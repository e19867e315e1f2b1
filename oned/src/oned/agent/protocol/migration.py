"""The work of a migration's orders. ``migration`` is an ID that all of them share."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol import Disk, Location, Machine


class Candidate(TypedDict, total=False):
    """A domain that the target must be able to run.

    It will boot from ``xml``. Or it runs on ``host``, or is saved there in the file ``checkpoint``.
    """

    xml: str
    host: str
    checkpoint: str


class _ReceiveOptions(TypedDict, total=False):
    candidate: Candidate
    state_files: list[str]
    is_live: bool


class Receive(_ReceiveOptions):
    """Prepare the target: its networks, and the VM's directory.

    Attributes:
        source: the VM's present directory; None if the target shares it.
        copies: the files to copy from there, which no guest writes to.
        blanks: the disks to create without their data: links, and those that are mirrored later.
        state_files: further files to copy, if they exist. A running guest brings newer content.
        is_live: a running guest will arrive, and needs its TPM.
        candidate: fail before any change if libvirt says that this domain cannot run here.
        is_patient: wait for a source that does not answer, instead of failing.
    """

    action: Literal["receive"]
    machine: Machine
    migration: str
    source: Location | None
    copies: list[str]
    blanks: list[Disk]
    is_patient: bool


class _SendOptions(TypedDict, total=False):
    address: str


class Send(_SendOptions):
    """Move a running VM, or ``recall`` an earlier attempt unless it has succeeded.

    The result's details have ``moved``. Without them, the host cannot tell.

    Attributes:
        target: the VM's new directory. Without a host, only the disks move. With one, the
            domain gets that directory's paths.
        mirrors: the disks to copy, by device.
        port: the console's port on the target; 0 if it stays the same.
        address: the target's MIGRATION_ADDRESS.
    """

    action: Literal["send", "recall"]
    machine: Machine
    migration: str
    target: Location
    mirrors: dict[str, Disk]
    port: int


class Adopt(TypedDict):
    """Take over a VM that has moved: own its volumes, and resume it or adapt its checkpoint."""

    action: Literal["adopt"]
    machine: Machine
    former_directory: str
    port: int


class Vacate(TypedDict):
    """Delete the directory that a VM has left. The VM may run on this host, from another one."""

    action: Literal["vacate"]
    machine: Machine


class Arrival(TypedDict):
    """Act on what a target has received.

    probe    report in the details whether the VM has ``moved``, that is, whether it runs here
    discard  delete the VM's directory if this migration created it
    """

    action: Literal["probe", "discard"]
    machine: Machine
    migration: str
