"""The steps that move lists out of the XML bodies of level 3, into table rows.

*Object references* are the IDs that an object lists, such as the hosts of a cluster.
"""

from oned.model.accounts.quotas import Holder
from oned.model.calls.draft import Draft
from oned.model.common import usage_rows
from oned.model.pools.objects import PoolObject
from oned.resources.networks import Network
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.ranges import Lease

BATCH = 1000
"""The references, amounts or leases of one object that one log entry moves."""


def move_references(model: type[PoolObject], draft: Draft, oid: int) -> bool:
    """Move a batch of references from an object's body to rows. Return True if more remain."""
    sets = draft.edit(model, oid).reference_sets().values()
    inline = [(ids, member) for ids in sets for member in sorted(ids.inline)]
    for id_set, member in inline[:BATCH]:
        id_set.inline.remove(member)
        id_set.added.add(member)
    return len(inline) > BATCH


def move_usage(holder: Holder, draft: Draft, oid: int) -> bool:
    """Move a batch of a user's or group's quota usage to rows. Return True if more remains."""
    used = usage_rows.edit(draft, holder, oid, ()).used
    inline = [metric for metric in used if metric[0] in usage_rows.METRICS]
    usage_rows.edit(draft, holder, oid, inline[:BATCH])
    return len(inline) > BATCH


def move_leases(draft: Draft, oid: int) -> bool:
    """Move a batch of leases from a network's body to rows. Return True if more remain."""
    network = draft.edit(Network, oid)
    inline = [
        Lease(addresses, index)
        for addresses in network.ranges
        for index in sorted(addresses.inline)
    ]
    for address_range, index in inline[:BATCH]:
        LeaseEditor.of(draft, oid, address_range).take(index, address_range.inline.pop(index))
    return len(inline) > BATCH
