"""The orders that change the devices of a running guest, and the paths of its TPM emulator."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, TypedDict

from oned.agent.protocol import Machine, Nic, tpm_setup
from oned.agent.protocol.links import Uplink

Bandwidth = Mapping[str, Mapping[str, int]]
"""For ``inbound`` and ``outbound``, if limited: libvirt's ``average``, ``peak`` and ``burst``."""

TPM_STATE = "tpm2-00.permall"
"""swtpm's file in a VM's directory."""


def tpm_socket(machine: Machine) -> str:
    """Return the path of the socket of a VM's TPM emulator.

    It is the same on every host and datastore, since a migrating domain keeps it.
    """
    return f"{tpm_setup.SOCKETS}/{machine['uuid']}"


class Hotplug(TypedDict):
    """Act on one disk or NIC.

    plug    add it to the domain
    unplug  ask the guest to release it, and wait for that until the order's time is over
    find    report it as ``attached`` or not in ``details``, if the domain runs

    Attributes:
        device: its XML.
        controllers: the XML of those that it needs, and that the domain may lack.
        nics: the device again, if it is a NIC.
    """

    action: Literal["plug", "unplug", "find"]
    machine: Machine
    device: str
    controllers: list[str]
    nics: list[Nic]


class ChangeContext(TypedDict):
    """Replace the CD in the drive ``device``. The other keys are those of ``Boot``."""

    action: Literal["context"]
    machine: Machine
    device: str
    context_disk: str
    context: dict[str, str]


class LimitNic(TypedDict):
    """Replace the bandwidth limits of one NIC."""

    action: Literal["limit-nic"]
    machine: Machine
    mac: str
    limits: Bandwidth


class Relink(TypedDict):
    """Apply changed network settings to NICs. ``former`` has each tap's previous uplink."""

    action: Literal["relink"]
    machine: Machine
    nics: list[Nic]
    former: dict[str, Uplink | None]
