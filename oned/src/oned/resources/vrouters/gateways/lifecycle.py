"""Creates and deletes gateways, and keeps each in step with its network.

A network's GATEWAY_TO asks for a gateway: it names the public network, or is NONE. A network
with a gateway always has that attribute, however the gateway was created.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from oned.model import comparison
from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, referenced, unauthorized
from oned.model.common import checks, references, usage
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.model.tables import rows
from oned.model.tables.levels import Level
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.networks import holders, leases, links, ranges, tenancy, updates, vlan_ids
from oned.resources.networks.attributes import (
    FORMER_GATEWAY_IP,
    GATEWAY_SETTINGS,
    GATEWAY_TO,
    NO_OUTSIDE,
)
from oned.resources.networks.model import Network
from oned.resources.networks.router_ports import PORTS
from oned.resources.vm_sets.vrouters import gateway_differences, gateway_rows, interfaces
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, GATEWAYS, Gateway
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vrouters.gateways import name_servers, refusals, subnets
from oned.template import Template, Vector, types

Items = Mapping[str, str]

TYPE = "TYPE"
GATEWAY = "GATEWAY"
"""The TYPE of a new router that hosts are to run."""

NOT_FOR_RESERVATIONS = "A reservation cannot have a gateway. Give one to its parent network"

OWNED_MAX = 256
"""The most gateways of a tenant. Each takes memory on two hosts, which no quota counts."""

_OWNED = rows.loose(
    GATEWAYS.name, "SELECT count(*) FROM vrouter_pool CROSS JOIN gateways USING (oid) WHERE uid = ?"
)
_NAMING = ("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME")
_DOMAIN = "SEARCH_DOMAIN"
_FLOATING = {"FLOATING_IP": "YES", "FLOATING_ONLY": "YES"}


def is_requested(template: Template) -> bool:
    """Return True if a new router's template asks for a gateway."""
    return types.bare(template.get(TYPE)).upper() == GATEWAY


def is_gateway(call: Call, oid: int) -> bool:
    """Return True if the router ``oid`` is a gateway."""
    return GATEWAYS.get(call.reader, oid) is not None


def of_network(draft: Draft, network: Network) -> VirtualRouter | None:
    """Return a network's gateway for editing, or None if it has none."""
    found = draft.find(GATEWAYS, network_id=network.oid)
    return draft.edit(VirtualRouter, found[0].oid) if found else None


def sides(router: VirtualRouter) -> tuple[Vector, Vector | None]:
    """Return a gateway's inside NIC, and its outside NIC or None."""
    inside, *others = router.nics
    return inside, next(iter(others), None)


def set_up(draft: Draft, router: VirtualRouter, nics: Sequence[Items]) -> None:
    """Make a new router a gateway. ``nics`` are the inside and, optionally, the outside.

    Needs MANAGE on the inside network, and USE on the outside one. A router without a name gets
    that of its network.
    """
    call = draft.call
    if len(nics) not in (1, 2):
        raise action_error(
            "A gateway has one NIC in the network that it serves, and may have a second one in a"
            " public network",
            attribute="NIC",
        )
    network = _network(draft, nics[0])
    call.authorize(needs(Right.MANAGE, network, Network.KIND))
    router.name = router.name or network.name
    _connect(draft, router, network, nics[0], next(iter(nics[1:]), None))
    _record_outside(router, network)


def create_for(draft: Draft, network: Network) -> VirtualRouter:
    """Create the gateway that a network's GATEWAY_TO asks for, with that network's owner."""
    router = draft.insert(_named_after(network))
    with checks.about(GATEWAY_TO):
        _connect(draft, router, network, {}, _asked_outside(network))
    return router


def reinstate(draft: Draft, oid: int, network: Network, address: str) -> VirtualRouter:
    """Create a gateway that a restore has lost, with its ID and inside address, and no outside."""
    router = _named_after(network)
    router.oid = oid
    _connect(draft, draft.reinstate(router), network, {"IP": address}, None)
    _record_outside(router, network)
    return router


def _named_after(network: Network) -> VirtualRouter:
    """Return a new router with a network's name, owner and permissions."""
    router = VirtualRouter(name=network.name, permissions=network.permissions)
    router.uid, router.uname = network.uid, network.uname
    router.gid, router.gname = network.gid, network.gname
    return router


def _asked_outside(network: Network) -> Items | None:
    """Return the outside NIC that a network's GATEWAY_TO asks for, or None."""
    text = types.bare(network.template.get(GATEWAY_TO))
    if text.upper() == NO_OUTSIDE:
        return None
    return {"NETWORK_ID" if text.isdecimal() else "NETWORK": text}


def _connect(
    draft: Draft, router: VirtualRouter, network: Network, inside: Items, outside: Items | None
) -> None:
    """Store a router as the gateway of ``network``, and lease its addresses."""
    call = draft.call
    call.require(Level.SAFE_DEFAULTS, "A gateway")
    if network.is_reservation:
        raise action_error(NOT_FOR_RESERVATIONS)
    if other := draft.find(GATEWAYS, network_id=network.oid):
        raise action_error(f"The network has a gateway already: virtual router {other[0].oid}")
    if not (parts := subnets.served(network)):
        raise action_error("A gateway needs an IPv4 address range in its network", attribute="AR")
    _check_exclusive(call, network, parts[0].id)
    if comparison.was_restored(call.reader):
        gateway_differences.require_unserved(draft, subnets.wire_of(network, parts[0].id))
    ((count,),) = call.reader.rows(*_OWNED(router.uid))
    if int(count or 0) >= OWNED_MAX and not call.caller.is_admin:
        raise unauthorized(call.caller.uid, f"A user has {OWNED_MAX} gateways at most")
    network.template.remove(GATEWAY_SETTINGS)
    address = inside.get("IP") or (network.attribute(parts[0].id, "GATEWAY") if outside else "")
    if address and not ranges.matching(parts, {"IP": address}):
        raise action_error(
            f"The gateway's address {address} is in no address range of its network. Add a range"
            " with that one address",
            attribute="GATEWAY",
        )
    nic = _add_inside(draft, router, network, address)
    if "VROUTER_IP" not in nic or "VROUTER_MAC" not in nic:
        raise action_error("A gateway needs an IPv4 address of its own. Give its NIC an IP")
    router.template.set(TYPE, GATEWAY)
    draft.put(GATEWAYS, Gateway(router.oid, network.oid))
    if outside:
        _add_outside(draft, router, outside)
    _refresh(draft, router, network)
    if subnets.is_host_only(network, parts[0].id):
        call.warn("The network has no PHYDEV, so its gateway serves only the VMs of one host")


def _check_exclusive(call: Call, network: Network, range_id: int) -> None:
    """Refuse a tenant's gateway on a link that other users' guests share.

    Its port is not filtered, and its router advertisements reach every guest there.
    """
    link = links.of(network, range_id)
    if not (call.caller.is_admin or tenancy.is_exclusive(call, network, link)):
        raise unauthorized(
            call.caller.uid,
            "Only group oneadmin may give a gateway to a network without a VLAN or VXLAN of its"
            " own",
        )


def _network(draft: Draft, nic: Items) -> Network:
    """Return the network that a gateway's NIC names, for editing. Refuse items without effect.

    A bare name means the caller's network, or else an administrator's.
    """
    call = draft.call
    if other := min(nic.keys() - {*_NAMING, *_FLOATING, "IP"}, default=""):
        raise action_error(
            f"A gateway's NIC has only a network and an IP, and no {other}",
            attribute=f"NIC/{other}",
        )
    if not nic.keys() & {"NETWORK", "NETWORK_ID"}:
        raise action_error("A NIC of a gateway needs NETWORK or NETWORK_ID", attribute="NIC")
    with referenced():
        if nic.keys() & _NAMING == {"NETWORK"}:
            named = objects.all_named(call.reader, Network.KIND, nic["NETWORK"])
            owners = {oid: call.view(Network, oid).uid for oid in named}
            found = [oid for oid, uid in owners.items() if uid == call.caller.uid]
            found += [oid for oid, uid in owners.items() if not tenancy.is_tenant(call, uid)]
            if not found:
                name = nic["NETWORK"][:NAME_LENGTH_MAX]
                raise action_error(
                    f"Neither you nor an administrator has a network “{name}”. Check the name, or"
                    " give the network's ID",
                    attribute="NETWORK",
                )
            return draft.edit(Network, found[0])
        oid = references.find_id(call, Network.KIND, nic, call.caller.uid, advises=True)
        return draft.edit(Network, oid)


def _add(draft: Draft, router: VirtualRouter, network: Network, address: str) -> Vector:
    """Add a NIC with ``address``, or with the next free one, to a gateway, and return it."""
    nic = {"NETWORK_ID": str(network.oid), "IP": address, **_FLOATING}
    with refusals.explained(draft, network, address):
        return interfaces.add(draft, router, nic, avoids_gateways=True)


def _add_inside(draft: Draft, router: VirtualRouter, network: Network, address: str) -> Vector:
    """Add a gateway's inside NIC, by default with its predecessor's address, and return it.

    Warns if the address is another one.
    """
    former = str(types.IP4.read(network.template.get(FORMER_GATEWAY_IP), ""))
    network.template.remove(FORMER_GATEWAY_IP)
    if former and not address:
        with suppress(leases.NoLease):
            return _add(draft, router, network, former)
    nic = _add(draft, router, network, address)
    if former and former != nic.get("VROUTER_IP", former):
        draft.call.warn(
            f"The gateway has {nic['VROUTER_IP']} instead of {former}. Running guests have no"
            " router and no name server until they get a new DHCP lease, or are powered off and on"
        )
    return nic


def _add_outside(draft: Draft, router: VirtualRouter, given: Items) -> None:
    """Lease a gateway's public address, and add its outside NIC."""
    gateway_differences.require_settled(draft, router.oid)
    public = _network(draft, given)
    inside = draft.edit(Network, int(router.nics[0]["NETWORK_ID"]))
    if inside.oid in (public.oid, public.parent_id):
        raise action_error("A gateway cannot lead to the network that it serves")
    gateway_rows.revive(draft, router.oid, public.oid, given.get("IP", ""))
    nic = _add(draft, router, public, given.get("IP", ""))
    part = public.find_range(int(nic["VROUTER_AR_ID"]))
    assert part is not None
    key = next(iter(part.firsts()))
    subnets.check_public(public, ranges.matching([part], {key: nic[f"VROUTER_{key}"]})[0])
    if inside.clusters.isdisjoint(public.clusters):
        raise action_error(f"No cluster has both “{inside.name}” and “{public.name}”")
    for name, lack in (("GATEWAY", "reach only that network"), ("DNS", "resolve only VMs' names")):
        if not public.attribute(part.id, name) and (name != "DNS" or not inside.template.get(name)):
            draft.call.warn(f"The network “{public.name}” has no {name}, so guests {lack}")


def _refresh(draft: Draft, router: VirtualRouter, network: Network) -> None:
    """Validate a gateway's network, and recompute the network's GATEWAY_SETTINGS."""
    network.template.remove(GATEWAY_SETTINGS)
    inside, outside = sides(router)
    if network.find_range(int(inside["VROUTER_AR_ID"])) is None:  # It was removed by force.
        return
    own = subnets.check_inside(network, inside, has_outside=outside is not None)
    if outside and (public := draft.call.peek(Network, int(outside["NETWORK_ID"]))):
        other = subnets.subnet(public, int(outside["VROUTER_AR_ID"]), outside["VROUTER_IP"])
        if own.overlaps(other):
            raise action_error(
                f"The subnet {own} overlaps {other} of the network “{public.name}”. Choose other"
                " addresses",
                attribute="AR/IP",
            )
    former = None if draft.is_new(Network, network.oid) else draft.call.view(Network, network.oid)
    subnets.check_guest_settings(draft.call, network, inside)
    name_servers.check(draft.call, network, former, own, inside, outside)
    settings = subnets.offered(network, inside, outside)
    if former and (kept := (former.template.vector(GATEWAY_SETTINGS) or Vector()).get(_DOMAIN)):
        is_renamed = former.name != network.name and kept != settings[_DOMAIN]
        if is_renamed and not network.attribute(int(inside["VROUTER_AR_ID"]), _DOMAIN):
            draft.call.warn(
                f"The names of its VMs still end in {kept}, since guests use them. To change that,"
                f" set {_DOMAIN} = {settings[_DOMAIN]} in the network"
            )
        settings[_DOMAIN] = kept
    network.template.set(GATEWAY_SETTINGS, Vector(settings))
    _tell_guests(draft, network)


def _tell_guests(draft: Draft, network: Network) -> None:
    """Mark a network's VMs for an update if its GATEWAY_SETTINGS have changed."""
    if draft.is_new(Network, network.oid):
        return
    former = draft.call.view(Network, network.oid).template.vector(GATEWAY_SETTINGS)
    version = draft.get(updates.VERSIONS, network.oid)
    is_marked = version and version.number != updates.version(draft.call, network.oid)
    if former != network.template.vector(GATEWAY_SETTINGS) and not is_marked:
        updates.regroup(draft, network)


def follow(draft: Draft, router: VirtualRouter, network: Network, former: Network) -> None:
    """Adapt a gateway to its changed network, or refuse the change."""
    call = draft.call
    range_id = int(router.nics[0]["VROUTER_AR_ID"])
    if subnets.segment(network, range_id) != subnets.segment(former, range_id):
        _check_exclusive(call, network, range_id)
    if network.template.get(GATEWAY_TO) != former.template.get(GATEWAY_TO):
        with checks.about(GATEWAY_TO):
            asked = _asked_outside(network)
            outside = sides(router)[1]
            if (asked and _network(draft, asked).oid) != (outside and int(outside["NETWORK_ID"])):
                call.authorize(needs(Right.MANAGE, router, VirtualRouter.KIND))
                _remove_outside(draft, router)
                if asked:
                    _add_outside(draft, router, asked)
    _refresh(draft, router, network)


def attach(draft: Draft, router: VirtualRouter, nic: Items) -> None:
    """Give a gateway its outside NIC. Refuse if it has one."""
    if sides(router)[1]:
        raise action_error("A gateway has one public network at most. Detach NIC 1 first")
    _add_outside(draft, router, nic)
    _follow_outside(draft, router)


def detach(draft: Draft, router: VirtualRouter, nic: Items) -> None:
    """Remove a gateway's outside NIC with all forwards. Refuse the inside one."""
    if nic == router.nics[0]:
        raise action_error("A gateway keeps the network that it serves. Delete the gateway instead")
    _remove_outside(draft, router)
    _follow_outside(draft, router)


def _follow_outside(draft: Draft, router: VirtualRouter) -> None:
    """Update a gateway's network for another outside."""
    network = draft.edit(Network, int(router.nics[0]["NETWORK_ID"]))
    _record_outside(router, network)
    _refresh(draft, router, network)


def _record_outside(router: VirtualRouter, network: Network) -> None:
    """Make a network's GATEWAY_TO describe its gateway."""
    outside = sides(router)[1]
    network.template.set(GATEWAY_TO, outside["NETWORK_ID"] if outside else NO_OUTSIDE)


def _remove_outside(draft: Draft, router: VirtualRouter) -> None:
    """End a gateway's forwards, retire its public address, and remove its outside NIC, if any."""
    gateway_differences.require_settled(draft, router.oid)
    inside, outside = sides(router)
    if outside:
        for forward in draft.find(FORWARDS, router_id=router.oid):
            gateway_rows.end_forward(draft, forward)
        place = int(outside["NETWORK_ID"]), int(outside["VROUTER_AR_ID"])
        gateway_rows.retire(draft, router.oid, *place, outside["VROUTER_IP"])
        _unplug(draft, router, outside)
        interfaces.replace(router.template, [inside])


def _unplug(draft: Draft, router: VirtualRouter, nic: Items) -> None:
    """Delete the port of a gateway's NIC, retire its VLAN IDs, and refund its unfreed lease."""
    if network := draft.call.peek(Network, int(nic["NETWORK_ID"])):
        claims = vlan_ids.CLAIMS.find(draft.call.reader, network_id=network.oid)
        gateway_rows.retire_vlans(draft, router.oid, [it.vlan_id for it in claims], network.uid)
    draft.delete(PORTS, *interfaces.port(router.oid, nic))
    usage.refund(draft, router.uid, router.gid, interfaces.quota_usage([nic]))


def tear_down(draft: Draft, router: VirtualRouter) -> None:
    """Release all that a deleted gateway has, and make its hosts remove it.

    Its network keeps the inside address for the next gateway. The network is left alone if
    ``forget`` was called, because that is being deleted too.
    """
    _remove_outside(draft, router)
    inside = router.nics[0]
    _unplug(draft, router, inside)
    for row in draft.find(PLACEMENTS, router_id=router.oid):
        draft.put(PLACEMENTS, row.leaving())
    if draft.get(GATEWAYS, router.oid):
        forget(draft, router)
        network = draft.edit(Network, int(inside["NETWORK_ID"]))
        network.template.remove(GATEWAY_SETTINGS)
        if network.template.get(GATEWAY_TO):
            network.template.remove(GATEWAY_TO)
        network.template.set(FORMER_GATEWAY_IP, inside["VROUTER_IP"])
        _tell_guests(draft, network)
        leased = {key: inside[f"VROUTER_{key}"] for key in ("AR_ID", "MAC")}
        holder = holders.of(ObjectType.VROUTER, router.oid)
        leases.release(draft, holder, leased | {"NETWORK_ID": inside["NETWORK_ID"]})


def forget(draft: Draft, router: VirtualRouter) -> None:
    """Delete the row that ties a gateway to its network."""
    draft.delete(GATEWAYS, router.oid)
