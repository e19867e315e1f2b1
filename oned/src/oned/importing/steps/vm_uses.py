"""The input of one VM's conversion, and its claims on other objects."""

from dataclasses import dataclass, field
from typing import NamedTuple

from oned.resources.vms.lifecycle.placements import Placement


class VmRows(NamedTuple):
    """A VM's body, and those of its history records by their SEQ."""

    oid: int
    body: str
    history: list[tuple[int, str]]


@dataclass(slots=True)
class Uses:
    """What a VM uses. The parent process books it on the other objects after the conversion.

    Attributes:
        leases: the network, range and index of each.
        home: its placement, if that is on a host.
        has_new_port: its console got another port than it had.
        saved_disks: the disks in each of its backups, if their images do not say so.
    """

    images: set[int] = field(default_factory=set)
    leases: list[tuple[int, int, int]] = field(default_factory=list)
    router: int | None = None
    home: Placement | None = None
    has_new_port: bool = False
    saved_disks: dict[int, set[int]] = field(default_factory=dict)
