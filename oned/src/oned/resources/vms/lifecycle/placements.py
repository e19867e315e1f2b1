"""Placements: the rows that reserve a VM's resources on each host that may have it."""

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from oned.model.calls.draft import Draft
from oned.model.tables.orders import Target
from oned.model.tables.table import Table
from oned.resources.hosts.inventory import BOOKINGS, BookingRow
from oned.resources.hosts.model import DRIVERS, Capacity, Host
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.model import HistoryRecord


class Role(StrEnum):
    """A VM has at most one placement in each role, except for retired ones."""

    HOME = "home"
    """The one in its history record, or the stored one of a VM without a host."""
    TARGET = "target"
    """The destination of a migration, before the handover."""
    SOURCE = "source"
    """The former home, after the handover."""
    RETIRED = "retired"
    """No longer used, but its host has yet to confirm that."""


class Placement(NamedTuple):
    """A VM on one host and system datastore.

    A *stored* placement holds the files of a stopped or undeployed VM, and books nothing. Its
    ``host_id`` is negative and unique, and its ``hostname`` is a storage host, or empty for any.

    Attributes:
        epoch: higher than that of all earlier placements; 0 if a conversion derived the row.
        port: of the console; 0 without one.
        remaining: for a retired one, the work that its host has yet to do, as a JSON list.
        directory: for a stored one, where its files are if they have left the system datastore.
        booking: its dedicated CPUs, memory and devices as JSON. A stored one only remembers them.
    """

    vm: int
    epoch: int
    role: str
    host_id: int
    hostname: str
    cluster_id: int
    vm_mad: str
    ds_id: int
    tm_mad: str
    cpu: int
    memory_kb: int
    disk_mb: int
    port: int
    remaining: str = ""
    directory: str = ""
    booking: str = ""

    @property
    def is_stored(self) -> bool:
        """Whether this only holds the files of a stopped or undeployed VM, and reserves no host."""
        return self.host_id < 0

    @property
    def booked(self) -> Capacity:
        """The CPU, memory and disk space that are reserved on the host."""
        return Capacity(self.cpu, self.memory_kb, self.disk_mb)

    @property
    def target(self) -> Target:
        """The driver and host name to which this placement's orders are sent."""
        return Target(DRIVERS[self.vm_mad], self.hostname)

    def record(self, now: int) -> HistoryRecord:
        """Return a new history record for this host and datastore, starting at ``now``."""
        return HistoryRecord(
            oid=self.vm,
            hostname=self.hostname,
            hid=self.host_id,
            cid=self.cluster_id,
            stime=now,
            vm_mad=self.vm_mad,
            tm_mad=self.tm_mad,
            ds_id=self.ds_id,
        )


PLACEMENTS = Table(
    "placements", Placement, key=2, indexes=(("host_id",),), has_counter=True, shared=False
)


def rebook(draft: Draft, vm: int, before: Sequence[Placement], after: Sequence[Placement]) -> None:
    """Update the hosts' usage and bookings for a change of placements, and free unused ports.

    A VM counts once on each host.
    """
    old, new = (
        {placement.host_id: placement.booked for placement in side if not placement.is_stored}
        for side in (before, after)
    )
    for host_id in sorted(old | new):
        if old.get(host_id) != new.get(host_id):
            host = draft.edit(Host, host_id)
            if host_id in old:
                host.book(vm, old[host_id], arrives=False)
            if host_id in new:
                host.book(vm, new[host_id], arrives=True)
    _rebook_dedicated(draft, vm, before, after)
    kept = {(placement.host_id, placement.port) for placement in after}
    for former in before:
        if former.port and (former.host_id, former.port) not in kept:
            vnc_ports.release(draft, former.host_id, former.port)


def _rebook_dedicated(
    draft: Draft, vm: int, before: Sequence[Placement], after: Sequence[Placement]
) -> None:
    """Write or delete the VM's booking row on each host where ``before`` and ``after`` differ."""
    old, new = (
        {
            placement.host_id: placement.booking
            for placement in side
            if placement.booking and not placement.is_stored
        }
        for side in (before, after)
    )
    for host_id in sorted(old | new):
        if host_id not in new:
            draft.delete(BOOKINGS, host_id, vm)
        elif new[host_id] != old.get(host_id):
            draft.put(BOOKINGS, BookingRow(host_id, vm, new[host_id]))


def last_booking(placements: Sequence[Placement]) -> str:
    """Return the booking (JSON) of the VM's home, or else of its migration source, or ""."""
    by_role = {each.role: each.booking for each in placements}
    return by_role.get(Role.HOME, by_role.get(Role.SOURCE, ""))
