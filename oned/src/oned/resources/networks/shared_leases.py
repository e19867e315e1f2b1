"""Stores the leases of shared ranges, in which an address may have several holders."""

from typing import NamedTuple

from oned.model.calls.draft import Draft
from oned.model.tables.table import Table
from oned.resources.networks.holders import HELD
from oned.resources.networks.ranges import Lease


class SharedLease(NamedTuple):
    """One holder of an address, and the number of its NICs that have it."""

    network_id: int
    range_id: int
    address_index: int
    holder: int
    nics: int


ROWS = Table("shared_leases", SharedLease, key=4, shared=False)


def take(draft: Draft, network_id: int, lease: Lease, holder: int) -> bool:
    """Count one more NIC of ``holder`` on an address, and return True.

    Return False, and change nothing, if the address is on hold.
    """
    address = network_id, lease.range.id, lease.offset
    if draft.get(ROWS, *address, HELD):
        return False
    row = draft.get(ROWS, *address, holder)
    draft.put(ROWS, SharedLease(*address, holder, row.nics + 1 if row else 1))
    return True


def free(draft: Draft, network_id: int, lease: Lease, holder: int) -> None:
    """Release one NIC's use of an address, and remove the holder when it has none left."""
    key = network_id, lease.range.id, lease.offset, holder
    row = draft.get(ROWS, *key)
    if row and row.nics > 1:
        draft.put(ROWS, row._replace(nics=row.nics - 1))
    else:
        draft.delete(ROWS, *key)
