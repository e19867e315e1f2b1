"""Stores which routers are gateways, their forwards, and the public addresses that they give up.

A *retired address* is no longer a gateway's, and counts in no quota. It stays leased until each
host that had the gateway has confirmed its removal, is known to be off, or is deleted. Otherwise
two tenants could answer for one address.
"""

from collections.abc import Collection, Iterable
from itertools import product
from typing import NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.calls.draft import Draft
from oned.model.common import usage
from oned.model.pools import objects
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.networks import holders, leases, ranges, vlan_ids
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters.model import VirtualRouter

WHOLE = "ALL"
"""The protocol of a forward that has a public address of its own."""


class Gateway(NamedTuple):
    """A router that hosts run, and its inside network. Its NIC 0 is there, and 1 is outside."""

    oid: int
    network_id: int


class Forward(NamedTuple):
    """Leads from public ports, or from a whole address, to a VM's NIC.

    Attributes:
        network_id, range_id: where ``address`` is leased.
        target: the NIC's IPv4 address.
    """

    id: int
    router_id: int
    protocol: str
    address: str
    network_id: int
    range_id: int
    first_port: int
    last_port: int
    vm: int
    nic_id: int
    target: str
    target_port: int


class Retired(NamedTuple):
    """A retired address for which a host may still answer.

    ``serial`` tells two retirements of one address apart.
    """

    router_id: int
    address: str
    host_id: int
    network_id: int
    range_id: int
    serial: int


_LEVEL = Level.SAFE_DEFAULTS
GATEWAYS = Table("gateways", Gateway, indexes=(("network_id",),), level=_LEVEL, shared=False)
FORWARDS = Table(
    "gateway_forwards",
    Forward,
    indexes=(("router_id",), ("vm",)),
    has_counter=True,
    level=_LEVEL,
    shared=False,
)
RETIRED = Table(
    "gateway_retired_addresses",
    Retired,
    key=3,
    indexes=(("host_id",),),
    level=_LEVEL,
    shared=False,
)


def quota_usage(forwards: Iterable[Forward]) -> usage.Usage:
    """Return the quota usage of one gateway's forwards: a lease for each whole address."""
    whole = [it for it in forwards if it.protocol == WHOLE]
    return {("NETWORK", str(it.network_id), "LEASES"): len(whole) for it in whole[:1]}


def end_forward(draft: Draft, forward: Forward) -> None:
    """Delete a forward. If it has an address of its own, retire that and refund the quota."""
    draft.delete(FORWARDS, forward.id)
    if forward.protocol == WHOLE:
        router = draft.edit(VirtualRouter, forward.router_id)
        usage.refund(draft, router.uid, router.gid, quota_usage([forward]))
        retire(draft, router.oid, forward.network_id, forward.range_id, forward.address)


def end_forwards_to(draft: Draft, vm: int, nic_id: int | None = None) -> None:
    """End the forwards to a VM, or only those to its NIC ``nic_id``."""
    for forward in draft.find(FORWARDS, vm=vm):
        if nic_id in (None, forward.nic_id):
            end_forward(draft, forward)


def retire(draft: Draft, router_id: int, network_id: int, range_id: int, address: str) -> None:
    """Retire a gateway's public address. It is freed at once if no host has the gateway."""
    hosts = [it.host_id for it in draft.find(PLACEMENTS, router_id=router_id)]
    row = Retired(router_id, address, -1, network_id, range_id, 0)
    if not hosts:
        _free(draft, row)
        return
    serial = draft.new_id(FORWARDS.name)
    for host_id in hosts:
        draft.put(RETIRED, row._replace(host_id=host_id, serial=serial))


def retire_vlans(draft: Draft, router_id: int, numbers: Collection[int], uid: int) -> None:
    """Keep VLAN IDs that a gateway leaves for the user ``uid``, until its hosts confirm that."""
    hosts = [it.host_id for it in draft.find(PLACEMENTS, router_id=router_id)]
    if hosts and numbers:
        serial = draft.new_id(FORWARDS.name)
        for number, host_id in product(numbers, hosts):
            draft.put(vlan_ids.RETIRED, vlan_ids.Retired(number, router_id, host_id, uid, serial))


def revive(draft: Draft, router_id: int, network_id: int, address: str) -> None:
    """Free a gateway's retired address, if it is one, so that this draft can lease it again."""
    for row in draft.find(RETIRED, router_id=router_id, address=address):
        if row.network_id == network_id:
            confirm_removal(draft, row)


def confirm_removal(draft: Draft, row: Retired) -> None:
    """Record that a host no longer has a retired address, and free it if that was the last one.

    Does nothing if ``row`` is no longer stored.
    """
    if draft.get(RETIRED, *row[:3]) == row:
        draft.delete(RETIRED, *row[:3])
        if not draft.find(RETIRED, router_id=row.router_id, address=row.address):
            _free(draft, row)


def _free(draft: Draft, row: Retired) -> None:
    """Free the lease of an address, unless its network or range is gone."""
    if objects.exists(draft.call.reader, Network.KIND, row.network_id):
        network = draft.edit(Network, row.network_id)
        if part := network.find_range(row.range_id):
            among = ranges.matching([part], {"IP": row.address})
            leases.free(draft, network, among, holders.of(ObjectType.VROUTER, row.router_id))
