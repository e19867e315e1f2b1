"""What one VM is read from, and what it takes of other objects."""

from __future__ import annotations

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
    """A VM is converted without changing any other object. This is booked on them afterwards.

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
