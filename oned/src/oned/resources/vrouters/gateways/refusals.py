"""Says why a gateway cannot have an address, where OpenNebula's text gives no cause."""

from collections.abc import Iterator
from contextlib import contextmanager

from oned.model.access.acl import ObjectType
from oned.model.calls.draft import Draft
from oned.resources.networks import holders, ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.leases import NoLease
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters.gateway_rows import RETIRED


@contextmanager
def explained(draft: Draft, network: Network, address: str) -> Iterator[None]:
    """Put the cause into a ``NoLease`` of the block, which leases ``address`` or the next one."""
    try:
        yield
    except NoLease as failure:
        text = _cause(draft, network, address) if address else failure.reason
        raise NoLease(failure.code, text, attribute=failure.attribute) from None


def _cause(draft: Draft, network: Network, address: str) -> str:
    """Return why an address is not free. Only administrators are told of hosts."""
    where = f"the network “{network.name}”"
    if not (among := ranges.matching(network.ranges, {"IP": address})):
        return f"{address} is in no address range of {where}"
    for part, index in among:
        holder = LeaseEditor.of(draft, network.oid, part).holder(index)
        if holder is None:
            continue
        if holder == holders.HELD:
            return f"{address} is on hold in {where}"
        kind, oid = holders.split(holder)
        is_router = kind is ObjectType.VROUTER
        retired = draft.find(RETIRED, router_id=oid, address=address) if is_router else []
        if hosts := ",".join(str(it.host_id) for it in retired if it.network_id == network.oid):
            advice = (
                f"The hosts {hosts} have not. For one that is switched off, run: onehost fenced"
                if draft.call.caller.is_admin
                else "Try again, or ask an administrator if a host is down"
            )
            return (
                f"Another gateway has given up {address}. It is free once that gateway's hosts"
                f" confirm the removal. {advice}"
            )
    return f"{address} is in use in {where}"
