"""Takes and releases the lease of one NIC."""

from __future__ import annotations

from collections.abc import Mapping

from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.pools import objects
from oned.resources.networks import ranges
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease


def take(_draft: Draft, network: Network, vm_id: int, nic: Mapping[str, str]) -> Lease:
    """Lease the IP or MAC that a NIC asks for, or else the next free address.

    Raises:
        Failure: no such address is free.
    """
    if "IP" in nic or "MAC" in nic:
        lease = ranges.take(network.ranges, vm_id, ranges.matching(network.ranges, nic))
    else:
        lease = ranges.take_next(network.ranges, vm_id)
    if lease is None:
        raise internal_error(f"Cannot get IP/MAC lease from virtual network {network.oid}.")
    return lease


def release(draft: Draft, vm_id: int, nic: Mapping[str, str]) -> None:
    """Free the lease of a NIC, unless it was lost when its range was removed by force."""
    oid = int(nic["NETWORK_ID"])
    if objects.exists(draft.call.reader, Network.KIND, oid):
        for each, index in ranges.matching(draft.edit(Network, oid).ranges, {"MAC": nic["MAC"]}):
            if each.id == int(nic["AR_ID"]) and each.leases.get(index) == vm_id:
                del each.leases[index]
