"""Imports virtual networks and security groups. Unsupported ones are reported, and read-only."""

from collections.abc import Mapping

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.steps import hosts
from oned.importing.steps.leases import Leases
from oned.importing.workspace import Workspace
from oned.model.common import checks, former_defaults
from oned.resources.networks import (
    attributes,
    filtering,
    links,
    ranges,
    reservations,
    tenancy,
    vlan_ids,
)
from oned.resources.networks.drivers import OVS_FILTERING
from oned.resources.networks.model import RESERVATIONS, Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import SecurityGroup
from oned.template.schema import Schema

_READY = "1"
_CHANGE = "Change it with 'onevnet update' or 'onevnet updatear', or move its VMs and delete it."


def read(space: Workspace, leases: Leases) -> None:
    """Store the security groups, and check the networks and keep them in memory until ``store``.

    The leases that the networks list are passed to ``leases``.
    """

    def group(group: SecurityGroup, _element: Element) -> None:
        """Validate and store a security group, and keep it in memory for the import of VMs."""
        with space.checking(group, "Change the rule with 'onesecgroup update'."):
            checks.validate(rules.SCHEMA, group.template)
            rules.normalize(group.template.copy())
        space.hold(group)
        space.store(group)

    def prepare(element: Element) -> None:
        """Convert a network's XML to the current format in place, and move its leases to
        ``leases``.
        """
        moved = element.find("TEMPLATE/TEMPLATE_ID")  # before 7.4
        template_id = element.findtext("TEMPLATE_ID") or element.findtext("TEMPLATE/TEMPLATE_ID")
        bodies.set_text(element, "TEMPLATE_ID", template_id or "-1")
        if moved is not None:
            moved.getparent().remove(moved)  # type: ignore[union-attr]
        for address_range in element.iterfind("AR_POOL/AR"):
            items = bodies.fields(address_range)
            leases.take_over(int(element.findtext("ID") or -1), items)
            _complete_range(address_range, items)

    def network(network: Network, element: Element) -> None:
        """Validate a network, drop its missing clusters, count its quota, and keep it in memory."""
        hosts.join_clusters(space, network)
        if (state := element.findtext("STATE") or _READY) != _READY:
            action = "Let it finish in OpenNebula, or run 'onevnet recover' there."
            space.unsupported(network, f"It is in state {state}, not READY", action)
        with space.checking(network, _CHANGE):
            _check(network)
            _note_lost_filters(space, network)
        space.charge(network, reservations.quota_usage(network))
        space.hold(network)

    space.each(SecurityGroup, group)
    space.each(Network, network, prepare=prepare)


def _complete_range(element: Element, items: Mapping[str, str]) -> None:
    """Normalize the XML of an address range in place. ``items`` are its present values.

    Give NEXT_INDEX and MAC defaults, empty ALLOCATED, and remove an IP that its TYPE does not use.
    """
    has_cursor = 0 <= int(items.get("NEXT_INDEX") or -1) < int(items["SIZE"])
    bodies.set_text(element, "NEXT_INDEX", items["NEXT_INDEX"] if has_cursor else "0")
    bodies.set_text(element, "ALLOCATED", "")
    bodies.set_text(element, "MAC", items.get("MAC") or "00:00:00:00:00:00")
    bodies.set_text(element, "TYPE", kind := items["TYPE"].upper())
    if "IP" not in ranges.TYPES[kind]:
        for unused in element.findall("IP"):
            element.remove(unused)


def _check(network: Network) -> None:
    """Raise ``Failure`` if an attribute that hosts act on is invalid.

    Those that only guests read stay unchecked.
    """
    values = network.template.pick(attributes.NETWORK.fields)
    check_values(attributes.NETWORK, values | {"VN_MAD": network.vn_mad})
    for address_range in network.ranges:
        with checks.within(f"Address range {address_range.id}"):
            check_values(attributes.RANGE, address_range.attributes)
    checks.required({"VN_MAD": network.vn_mad}, "VN_MAD", attributes.NETWORK.fields["VN_MAD"])  # type: ignore[arg-type]
    for link in links.by_range(network).values():
        links.check(link)


def check_values(schema: Schema, values: checks.Values) -> None:
    """Raise ``Failure`` if ``schema`` refuses an attribute of a network or an address range.

    Unknown attributes, and those that only guests read, are not checked.
    """
    known = {name: values.get(name, "") for name in schema.fields}
    checks.validate(schema, checks.given(known, without=attributes.GUEST))


def _note_lost_filters(space: Workspace, network: Network) -> None:
    """Report that a network loses its anti-spoofing filters, if it is unfiltered on Open vSwitch.

    Filtering is not turned on automatically, since it also enforces security groups, which
    OpenNebula does not do there.
    """
    range_links = links.by_range(network).values()
    if any(filtering.is_on_switch(it) and not filtering.is_filtered(it) for it in range_links):
        problem = (
            "On Open vSwitch, guests that start or migrate get no filters against ARP, MAC or IP"
            " spoofing until you turn filtering on"
        )
        action = (
            f"After the move, set {OVS_FILTERING} = YES with 'onevnet update --append'."
            " That also enforces their security groups."
        )
        space.note(network, problem, action)


def store(space: Workspace) -> None:
    """Write the networks, with their VLAN IDs and the parent of each reservation.

    Networks and security groups get the former defaults that their VMs need, so those must be
    stored already.
    """
    for network in space.held(Network).values():
        with space.reading(Network.KIND.root, network.oid):
            draft = space.draft()
            if network.is_reservation:
                space.insert(RESERVATIONS, [(network.oid, network.parent_id)])
            vlans = {"VLAN_ID": network.vlan_id, "OUTER_VLAN_ID": network.outer_vlan_id}
            vlan_links = (
                [checks.given(vlans)] if network.read_only else links.by_range(network).values()
            )
            vlan_ids.claim(draft, network, vlan_links)
            former_defaults.write(draft.call, network)
            if tenancy.close(draft.call, network):
                problem = "A tenant owns it, so VDCs no longer let other users join it"
                space.note(network, problem, "To share it, use 'onevnet chmod'.")
            space.store(network, draft)
    for group in space.held(SecurityGroup).values():
        draft = space.draft()
        if former_defaults.write(draft.call, group):
            space.store(group, draft)
