"""Reservations: networks whose addresses are leased from a parent network."""

from collections.abc import Mapping

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import subjects
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error, unauthorized
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, usage, verbs
from oned.model.common.resource import Resource
from oned.model.pools import objects
from oned.resources import clusters
from oned.resources.networks import (
    attributes,
    definitions,
    drivers,
    filtering,
    holders,
    leases,
    links,
    ranges,
    tenancy,
    vlan_ids,
)
from oned.resources.networks.gateways import Gateways
from oned.resources.networks.model import RESERVATIONS, Network, Reservation, check_size
from oned.resources.networks.ranges import PARENT, Lease, Range
from oned.template import types
from oned.template.schema import Schema

ADDRESSES_MAX = 4096
"""The most addresses in a reservation. Each is a row, and one log entry frees them all."""

_REQUEST = Schema(
    {
        **dict.fromkeys(("NAME", "SIZE", *ranges.ADDRESSES), types.TEXT),
        "AR_ID": attributes.RANGE_ID,
        "NETWORK_ID": types.Integer(),
    },
    guarded=("AR_ID", "NETWORK_ID"),
)
_LINK = ("BRIDGE", "PHYDEV", *drivers.INHERITED)


def reserve(resource: Resource[Network], call: Call, oid: int, given: TemplateArgument) -> int:
    """Reserve addresses of network ``oid``, and return the new or extended reservation's ID."""
    parent = call.load(Network, oid)
    tenancy.authorize_lease(call, parent)
    text = given.accept()
    if parent.is_reservation:
        raise action_error("Cannot reserve addresses from a reserved VNET")
    checks.review(call, _REQUEST, text)
    wanted = checks.given({key: types.bare(text.get(key)) for key in _REQUEST.fields})
    size = types.Integer(1, 2**64).read(text.get("SIZE"), 0)
    if not size:
        raise action_error("Reservation SIZE must be a greater than 0", attribute="SIZE")
    with Draft(call) as draft:
        draft.update(parent)
        if "NETWORK_ID" in wanted:
            target = checks.required(wanted, "NETWORK_ID", types.Integer())
            with checks.about(subjects.in_template("NETWORK_ID")):
                reservation = draft.update(_existing(call, parent, target))
        elif "NAME" in wanted:
            verbs.check_free_name(call, resource, text.get("NAME"))
            reservation = _create(draft, parent, text.get("NAME"))
        else:
            raise action_error("NAME for reservation has to be set", attribute="NAME")
        _extend(draft, reservation, parent, size, wanted)
        resource.quota(call, reservation.uid, reservation.oid)(reservation)
    return reservation.oid


def _existing(call: Call, parent: Network, oid: int) -> Network:
    """Load a reservation of ``parent`` that the caller may manage. Refuse other networks."""
    if oid == parent.oid:
        raise action_error("Cannot add a reservation from the same network")
    target = call.load_authorized(Network, oid, Right.MANAGE)
    if not target.is_reservation:
        raise action_error("Cannot add reservations to a non-reservation VNET")
    if target.parent_id != parent.oid:
        raise action_error(
            f"New reservations for virtual network {oid} have to be from network {target.parent_id}"
        )
    return target


def _create(draft: Draft, parent: Network, name: str) -> Network:
    """Insert and return an empty reservation, with its parent's settings and clusters."""
    new = Network(name=name, template=parent.template.copy(), parent_id=parent.oid)
    new.template.remove(attributes.ADDRESS_COST)  # The reservation itself is billed for them.
    new.template.remove(attributes.FORMER_GATEWAY_IP)
    draft.insert(draft.call.own(new))
    draft.put(RESERVATIONS, Reservation(new.oid, parent.oid), is_new=True)
    links.inherit(new, parent)
    for cluster_id in sorted(parent.clusters):
        clusters.join(draft, new, cluster_id)
    return new


def _extend(
    draft: Draft, reservation: Network, parent: Network, size: int, wanted: Mapping[str, str]
) -> None:
    """Lease ``size`` consecutive addresses from the parent, as a new range of the reservation.

    Charges the owner's quota. ``wanted`` may name the parent's range, and the first address.
    """
    if size + sum(each.size for each in reservation.ranges) > ADDRESSES_MAX:
        raise action_error(f"A reservation has {ADDRESSES_MAX} addresses at most", attribute="SIZE")
    windows = _windows(parent, size, wanted)
    usage.charge(draft, reservation.uid, reservation.gid, _usage(reservation, size))
    first = leases.reserve(draft, parent, _holder(reservation), size, windows)
    if first is None:
        raise action_error(
            f"Not enough free addresses in an address range: {size} in a row are needed",
            attribute="SIZE",
        )
    part = first.range.part(first.offset, size)
    part.attributes.pop("DRAINING", None)
    part.id = definitions.next_id(reservation)
    part.attributes[PARENT] = str(first.range.id)
    if (bridge := links.of(parent, first.range.id)["BRIDGE"]) != reservation.bridge:
        part.attributes["BRIDGE"] = bridge
    reservation.ranges.append(part)
    check_size(reservation)
    vlan_ids.claim(draft, reservation, links.by_range(reservation).values())


def _windows(parent: Network, size: int, wanted: Mapping[str, str]) -> list[tuple[Range, range]]:
    """Return (address range, span of its indexes) pairs in which to search for ``size`` addresses.

    ``wanted`` may limit the search to one range (AR_ID), and to a first address. Without AR_ID,
    ranges with DRAINING = YES are left out. Without an address, spans that contain a gateway come
    last. Refuses an unknown or shared AR_ID, and an address without AR_ID or outside that range.
    """
    among = [part for part in parent.ranges if not part.is_draining]
    if "AR_ID" in wanted:
        named_range = parent.find_range(checks.required(wanted, "AR_ID", attributes.RANGE_ID))
        if named_range is None:
            raise action_error("Address Range does not exist", attribute="AR_ID")
        if named_range.is_shared:
            raise action_error("The addresses of a SHARED range cannot be reserved")
        among = [named_range]
    if not ranges.names_address(wanted):
        gateways = Gateways(parent)
        clear = [(part, span) for part in among for span in gateways.between(part)]
        kept = Gateways(parent, only_former=True)
        others = [part for part in among if gateways.indexes(part)]
        return clear + [(part, span) for part in others for span in kept.between(part)]
    if "AR_ID" not in wanted:
        raise action_error(
            "AR_ID must be specified for IP/MAC based reservations", attribute="AR_ID"
        )
    if not (firsts := ranges.matching(among, wanted)):
        raise action_error(f"The address is not part of address range {among[0].id}")
    return [(part, range(index, index + size)) for part, index in firsts]


def give_back(draft: Draft, network: Network, part: Range) -> None:
    """Return the addresses of ``part``, a range removed from a reservation, to the parent network.

    The owner's quota is refunded, even if the parent or its range is gone. Does nothing if
    ``network`` is not a reservation.
    """
    if not network.is_reservation:
        return
    usage.refund(draft, network.uid, network.gid, _usage(network, part.size))
    if objects.exists(draft.call.reader, Network.KIND, network.parent_id):
        parent = draft.edit(Network, network.parent_id)
        if source := parent.find_range(int(part.attributes[PARENT])):
            first = Lease(source, part.mac - source.mac)
            leases.free_span(draft, parent, first, part.size, _holder(network))


def quota_usage(network: Network) -> usage.Usage:
    """Return a network's quota usage, which is {} unless it is a reservation.

    Each reserved address counts as one lease in the parent network.
    """
    size = sum(each.size for each in network.ranges)
    return _usage(network, size) if network.is_reservation else {}


def _usage(reservation: Network, size: int) -> usage.Usage:
    """Return the quota usage of ``size`` leases in the reservation's parent network."""
    return {("NETWORK", str(reservation.parent_id), "LEASES"): size}


def _holder(reservation: Network) -> int:
    """Return the number that marks the parent's leases as this reservation's."""
    return holders.of(ObjectType.NET, reservation.oid)


def link_attributes(values: checks.Values) -> dict[str, str]:
    """Return the non-empty driver, bridge, VLAN, MTU and bandwidth settings in ``values``.

    A reservation keeps these if an update leaves them out.
    """
    return checks.given({key: values.get(key, "") for key in _LINK})


def check_link(call: Call, network: Network) -> None:
    """Check changes to the link settings of a reservation, or of a network with reservations.

    If ``network`` is a reservation, only administrators may change its bridge, VLAN, MTU or limits.
    If it has reservations, a change of its VLAN or device settings is refused. Other link or filter
    changes that the reservations do not follow, such as a new bridge, add a warning to the call and
    the template.
    """
    _check_parent(call, network)
    if not network.is_reservation or call.caller.is_admin:
        return
    former = Network.load(call.reader, network.oid)
    before = links.by_range(former or network)
    for range_id, link in links.by_range(network).items():
        if changed := link.items() ^ before[range_id].items():
            raise unauthorized(
                call.caller.uid,
                f"{min(changed)[0]} of a reservation comes from network {network.parent_id}",
            )


def _check_parent(call: Call, network: Network) -> None:
    """Refuse to change the VLAN or device settings of a network that has reservations.

    They have copies, and would stay on the old VLAN. Other changes that they miss, such as MTU or
    filters, add a warning to the call and the template.
    """
    if not RESERVATIONS.find(call.reader, parent_id=network.oid, limit=1):
        return
    former = Network.load(call.reader, network.oid) or network
    before = links.by_range(former)
    changed = {
        key
        for range_id, link in links.by_range(network).items()
        for key, _ in link.items() ^ before.get(range_id, link).items()
    }
    if shared := changed.intersection(links.LIVE) - {"MTU", *drivers.SWITCHES}:
        raise internal_error(f"{min(shared)} cannot change while the network has reservations")
    changed |= {
        it for it in filtering.FIELDS if former.template.get(it) != network.template.get(it)
    }
    if changed:
        text = f"The network's reservations keep their former {', '.join(sorted(changed))}"
        checks.warn(network.template, text)
        call.warn(text)
