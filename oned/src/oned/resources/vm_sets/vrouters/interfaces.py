"""Adds and removes the NICs of a virtual router, with their floating leases and quota usage.

A floating address stays leased until the last VM has lost that NIC, even if the router is deleted.
Otherwise another tenant could get an address that a guest still answers for.
"""

from collections import Counter
from collections.abc import Iterable, Mapping

from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, referenced
from oned.model.common import checks, references, usage
from oned.model.pools import objects
from oned.resources.networks import filtering, holders, leases, tenancy
from oned.resources.networks.model import Network
from oned.resources.networks.router_ports import PORTS, ROUTER, Port
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.template import Template, Vector

Items = Mapping[str, str]

ROUTER_NIC_ID = "VROUTER_NIC_ID"
"""In a VM's NIC. Its own NIC_ID differs if the VM was created after a detach."""

UNCOUNTED = "VROUTER_UNCOUNTED"
"""In a VM's NIC that takes no lease, once the quota leaves it out. Without it, the NIC counts."""

_LEASE = ("AR_ID", "MAC", "IP", "IP6", "IP6_LINK", "IP6_ULA", "IP6_GLOBAL")
DERIVED = (ROUTER_NIC_ID, UNCOUNTED, "PCI_ID", *(f"VROUTER_{key}" for key in _LEASE))
"""Never taken from users: they decide which addresses a guest may send from."""


def add(
    draft: Draft, router: VirtualRouter, given: Items, *, avoids_gateways: bool = False
) -> Vector:
    """Add a validated NIC to a router in the draft, but not to its VMs, and return the NIC.

    Requires USE on the network. With FLOATING_IP, leases an address and charges the owner's quota.
    With ``avoids_gateways``, the network's GATEWAY is the last choice, as for a VM.
    """
    call = draft.call
    nic = checks.given(given, without=DERIVED)
    if nic.get("NETWORK_MODE") == "auto":
        raise internal_error("Virtual Router is incompatible with auto mode")
    if "NETWORK" not in nic and "NETWORK_ID" not in nic:
        raise internal_error("A NIC of a virtual router needs NETWORK or NETWORK_ID")
    # As in OpenNebula, a bare name means the caller's network if there is one.
    own = objects.named(call.reader, Network.KIND, nic.get("NETWORK", ""), call.caller.uid)
    uid = router.uid if own is None else call.caller.uid
    with referenced():
        network = draft.edit(Network, references.find_id(call, Network.KIND, nic, uid))
    tenancy.authorize_lease(call, network)
    number = max((int(it["NIC_ID"]) for it in router.nics), default=-1) + 1
    nic |= {"NIC_ID": str(number), "NETWORK": network.name, "NETWORK_ID": str(network.oid)}
    if checks.is_yes(nic, "FLOATING_IP"):
        holder = holders.of(ObjectType.VROUTER, router.oid)
        lease = leases.take(draft, network, holder, nic, is_router=not avoids_gateways)
        leased = {**lease.range.address(lease.offset), "AR_ID": str(lease.range.id)}
        nic = checks.given(nic, without=_LEASE)
        nic |= {f"VROUTER_{key}": leased[key] for key in _LEASE if key in leased}
    elif checks.is_yes(nic, "FLOATING_ONLY"):
        raise internal_error("FLOATING_ONLY needs FLOATING_IP = YES")
    usage.charge(draft, router.uid, router.gid, quota_usage([nic]))
    draft.put(PORTS, port(router.oid, nic))
    router.template.add("NIC", added := Vector(nic))
    return added


def quota_usage(nics: Iterable[Items]) -> usage.Usage:
    """Return the quota usage of a router's NICs: one lease for each floating address."""
    keys = (("NETWORK", it["NETWORK_ID"], "LEASES") for it in nics if "VROUTER_AR_ID" in it)
    return {**Counter(keys)}


def for_vm(nic: Items) -> dict[str, str]:
    """Return a router's NIC as its VMs get it, with NIC_ID renamed to VROUTER_NIC_ID."""
    return checks.given(nic, without=("NIC_ID",)) | {ROUTER_NIC_ID: nic["NIC_ID"]}


def without_deleted_groups(call: Call, nic: Items) -> dict[str, str]:
    """Return a copy of a NIC without the security groups that were deleted, and warn of those.

    A router's NIC cannot be updated to fix that. Groups only allow traffic, so this opens nothing.
    """
    named = filtering.group_ids(nic)
    if not (gone := {it for it in named if call.peek(SecurityGroup, it) is None}):
        return dict(nic)
    call.warn(
        f"NIC {nic['NIC_ID']} of the router: SECURITY_GROUPS {filtering.listed(gone)} do not exist,"
        " and are ignored."
    )
    return checks.given({**nic, filtering.GROUPS: filtering.listed(named - gone)})


def takes_no_lease(nic: Items) -> bool:
    """Return True if a VM's NIC uses only the router's floating address (FLOATING_ONLY)."""
    return "VROUTER_AR_ID" in nic and checks.is_yes(nic, "FLOATING_ONLY")


def is_counted(nic: Items) -> bool:
    """Whether a VM's NIC counts in the quota LEASES."""
    return not (UNCOUNTED in nic and takes_no_lease(nic))


def uncounted(nic: Items) -> dict[str, str]:
    """Return a copy of a VM's NIC, marked as exempt from quotas if it takes no lease."""
    return {**nic, UNCOUNTED: "YES"} if takes_no_lease(nic) else dict(nic)


def port(router_id: int, nic: Items, vm: int = ROUTER) -> Port:
    """Build the row that connects a NIC of the router, or of its VM ``vm``, to its network."""
    number = nic["NIC_ID" if vm == ROUTER else ROUTER_NIC_ID]
    return Port(int(nic["NETWORK_ID"]), router_id, int(number), vm)


def attached(draft: Draft, router: VirtualRouter) -> list[Vector]:
    """Return the NICs that are not being detached."""
    return [nic for nic in router.nics if draft.get(PORTS, *port(router.oid, nic))]


def release(draft: Draft, router_id: int, nic: Items, vm: int = ROUTER) -> None:
    """Record that the router, or its VM ``vm``, no longer has ``nic``.

    Once neither the router nor any VM has the NIC, its floating address is freed. If the router
    still exists, the NIC is then removed from its template, and the quota is refunded.
    """
    own = port(router_id, nic, vm)
    draft.delete(PORTS, *own)
    if draft.find(PORTS, network_id=own.network_id, router_id=router_id, nic_id=own.nic_id):
        return
    if leased := {key: nic[f"VROUTER_{key}"] for key in _LEASE if f"VROUTER_{key}" in nic}:
        floating = leased | {"NETWORK_ID": nic["NETWORK_ID"]}
        leases.release(draft, holders.of(ObjectType.VROUTER, router_id), floating)
    if router := edit(draft, router_id):
        usage.refund(draft, router.uid, router.gid, quota_usage([nic]))
        replace(router.template, [it for it in router.nics if int(it["NIC_ID"]) != own.nic_id])


def edit(draft: Draft, oid: int) -> VirtualRouter | None:
    """Return a router for editing, or None if it is deleted. Its VMs outlive it briefly."""
    exists = objects.exists(draft.call.reader, VirtualRouter.KIND, oid)
    return draft.edit(VirtualRouter, oid) if exists else None


def replace(template: Template, vectors: Iterable[Items], name: str = "NIC") -> None:
    """Replace all attributes ``name`` of a template by ``vectors``, in place."""
    template.remove(name)
    for vector in vectors:
        template.add(name, Vector(vector))
