"""Reclaims or dismisses a gateway that differs after a restore.

A gateway has no sealed record, so a host's word decides nothing about rights: the gateway gets the
owner of the network that it serves, and its forwards lead only to VMs in that network.
"""

from oned.agent.protocol.gateways import Forward
from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import objects
from oned.model.tables.levels import Level
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement
from oned.resources.hosts.model import Host
from oned.resources.networks import holders, ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import gateway_rows
from oned.resources.vm_sets.vrouters.gateway_differences import Difference, End
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from oned.resources.vrouters.gateways import forwards, lifecycle, wanted
from oned.resources.zone.restores import gateways


def reclaim(draft: Draft, row: Difference, *, is_forced: bool) -> list[str]:
    """Store a gateway as its hosts have it, and return lines that describe the effects.

    With ``is_forced``, forwards to addresses that no VM has are left out. Raises ``Failure`` with
    what to do first.
    """
    gateways.release(draft, row)
    router = draft.edit(VirtualRouter, row.router_id) if row.is_known else _create(draft, row)
    lines = [f'it serves the network "{router.nics[0]["NETWORK"]}", owned by {router.uname}']
    outside = lifecycle.sides(router)[1]
    if (outside and outside["VROUTER_IP"]) != (row.outside and row.outside.address):
        if outside:
            lifecycle.detach(draft, router, outside)
        if row.outside:
            public = _network(draft, row.outside, is_inside=False)
            nic = {"NETWORK_ID": str(public.oid), "IP": row.outside.address}
            lifecycle.attach(draft, router, nic)
    missing = list(row.forwards)
    for stored in draft.find(gateway_rows.FORWARDS, router_id=router.oid):
        if (forward := wanted.forward(stored)) in missing:
            missing.remove(forward)
        else:
            gateway_rows.end_forward(draft, stored)
            lines.append(f"{gateways.describe(forward)} ends")
    for forward in missing:
        if vm := _target(draft, router, forward):
            forwards.reinstate(draft, router, vm, forward)
            lines.append(f"it keeps {gateways.describe(forward)}, of VM {vm.oid}")
        elif is_forced:
            lines.append(f"{gateways.describe(forward)} ends, since no VM has that address")
        else:
            raise action_error(
                f"reclaim the VM with the address {forward['target']} first, or end its forwards"
                f" with: onezone reclaim --gateway {router.oid} --force"
            )
    return lines


def _create(draft: Draft, row: Difference) -> VirtualRouter:
    """Store a lost gateway with its ID, its inside and its hosts, which so need not rebuild it."""
    oid = row.router_id
    if draft.call.peek(VirtualRouter, oid):
        raise action_error(f"delete virtual router {oid}, which has taken its ID")
    network = _network(draft, row.inside, is_inside=True)
    router = lifecycle.reinstate(draft, oid, network, row.inside.address)
    by_rank = {rank: host_id for host_id, rank in _hosts(draft.call, row).items()}
    for rank, host_id in by_rank.items():
        draft.put(PLACEMENTS, Placement(oid, host_id, rank))
    return router


def _hosts(call: Call, row: Difference) -> dict[int, int]:
    """Return a gateway's rank on those of its hosts that the zone has, by their IDs."""
    named = ((objects.named(call.reader, Host.KIND, it), rank) for it, rank in row.hosts.items())
    return {oid: rank for oid, rank in named if oid is not None}


def _network(draft: Draft, end: End, *, is_inside: bool) -> Network:
    """Return the network of a gateway's end for editing, or refuse with how to create it.

    An outside address that is reserved belongs to the reservation.
    """
    found = [it for it, _, is_same in gateways.locate(draft.call, end) if is_same]
    found = [it for it in found if not (is_inside and it.is_reservation)]
    if not found:
        vlans = "".join(f", the VLAN or VXLAN ID {it}" for it in end.wire.vlans)
        raise action_error(
            f"create its network again, with BRIDGE={end.wire.bridge}{vlans} and an address range"
            f" that has IP={end.address}, but without GATEWAY_TO (onevnet create, onevnet chown)"
        )
    return draft.edit(Network, max(found, key=lambda it: it.is_reservation).oid)


def _target(draft: Draft, router: VirtualRouter, forward: Forward) -> Vm | None:
    """Return the VM that leases a forward's target behind a gateway, if there is one."""
    call = draft.call
    for oid in sorted(wanted.sources(call, router).leasing):
        for part, index in ranges.matching(
            call.view(Network, oid).ranges, {"IP": forward["target"]}
        ):
            holder = LeaseEditor.of(draft, oid, part).holder(index)
            if holder is not None and holder >= 0:
                return call.view(Vm, holder)
    return None


def dismiss(draft: Draft, row: Difference) -> list[str]:
    """Have hosts follow the database, and return lines that describe the effects.

    The gateway's addresses and VLAN IDs are retired, so they are free once its hosts have obeyed.
    """
    call, oid = draft.call, row.router_id
    call.require(Level.SAFE_DEFAULTS, "A gateway")
    gateways.release(draft, row)
    hosts = _hosts(call, row)
    for host_id, rank in hosts.items():
        if draft.get(PLACEMENTS, oid, host_id) is None:
            draft.put(PLACEMENTS, Placement(oid, host_id, rank).leaving())
    for network_id, range_id, index in row.held:
        network = call.peek(Network, network_id)
        if part := network and draft.edit(Network, network_id).find_range(range_id):
            editor = LeaseEditor.of(draft, network_id, part)
            if editor.holder(index) is None:
                editor.take(index, holders.of(ObjectType.VROUTER, oid))
                gateway_rows.retire(draft, oid, network_id, range_id, part.address(index)["IP"])
    vlans = {it for end in row.ends for it in end.wire.vlans}
    gateway_rows.retire_vlans(draft, oid, vlans, ONEADMIN)
    lines = ["its hosts run it as the database has it" if row.is_known else "its hosts remove it"]
    if len(hosts) < len(row.hosts):
        lines.append("a host that the zone lacks keeps it: add that host again, or reboot it")
    return lines
