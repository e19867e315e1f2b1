"""Virtual networks and security groups."""

from __future__ import annotations

from collections.abc import Mapping

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.steps import hosts
from oned.importing.steps.leases import Leases
from oned.importing.workspace import Workspace
from oned.model.common import checks
from oned.resources.networks import attributes, filtering, links, ranges, reservations, vlan_ids
from oned.resources.networks.drivers import OVS_FILTERING
from oned.resources.networks.model import RESERVATIONS, Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import SecurityGroup

_READY = "1"
_CHANGE = "Change it with 'onevnet update' or 'onevnet updatear', or move its VMs and delete it."


def read(space: Workspace, leases: Leases) -> None:
    def group(found: SecurityGroup, _element: Element) -> None:
        with space.checking(found, "Change the rule with 'onesecgroup update'."):
            checks.validate(rules.SCHEMA, found.template)
            rules.normalize(found.template.copy())
        space.hold(found)
        space.store(found)

    def prepare(element: Element) -> None:
        moved = element.find("TEMPLATE/TEMPLATE_ID")  # before 7.4
        template_id = element.findtext("TEMPLATE_ID") or element.findtext("TEMPLATE/TEMPLATE_ID")
        bodies.set_text(element, "TEMPLATE_ID", template_id or "-1")
        if moved is not None:
            moved.getparent().remove(moved)  # type: ignore[union-attr]
        for each in element.iterfind("AR_POOL/AR"):
            items = bodies.fields(each)
            leases.take_over(int(element.findtext("ID") or -1), items)
            _complete_range(each, items)

    def network(found: Network, element: Element) -> None:
        hosts.join_clusters(space, found)
        if (state := element.findtext("STATE") or _READY) != _READY:
            action = "Let it finish in OpenNebula, or run 'onevnet recover' there."
            space.unsupported(found, f"It is in state {state}, not READY", action)
        with space.checking(found, _CHANGE):
            _check(found)
            _note_lost_filters(space, found)
        space.charge(found, reservations.quota_usage(found))
        space.hold(found)

    space.each(SecurityGroup, group)
    space.each(Network, network, prepare=prepare)


def _complete_range(element: Element, items: Mapping[str, str]) -> None:
    has_cursor = 0 <= int(items.get("NEXT_INDEX") or -1) < int(items["SIZE"])
    bodies.set_text(element, "NEXT_INDEX", items["NEXT_INDEX"] if has_cursor else "0")
    bodies.set_text(element, "ALLOCATED", "")
    bodies.set_text(element, "MAC", items.get("MAC") or "00:00:00:00:00:00")
    bodies.set_text(element, "TYPE", kind := items["TYPE"].upper())
    if "IP" not in ranges.TYPES[kind]:
        for unused in element.findall("IP"):
            element.remove(unused)


def _check(network: Network) -> None:
    """Validate the attributes that hosts act on. Those that only guests read stay unchecked."""
    own = {name: network.template.get(name) for name in attributes.NETWORK.fields}
    checks.validate(
        attributes.NETWORK,
        checks.given(own | {"VN_MAD": network.vn_mad}, without=attributes.GUEST),
    )
    for each in network.ranges:
        with checks.within(f"Address range {each.id}"):
            known = {
                key: it for key, it in each.attributes.items() if key in attributes.RANGE.fields
            }
            checks.validate(attributes.RANGE, checks.given(known, without=attributes.GUEST))
    checks.required({"VN_MAD": network.vn_mad}, "VN_MAD", attributes.NETWORK.fields["VN_MAD"])  # type: ignore[arg-type]
    for link in links.by_range(network).values():
        links.check(link)


def _note_lost_filters(space: Workspace, network: Network) -> None:
    """OpenNebula has no security groups on Open vSwitch, so turning them on is a decision."""
    found = links.by_range(network).values()
    if any(filtering.is_on_switch(it) and not filtering.is_filtered(it) for it in found):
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
    for network in space.held(Network).values():
        with space.reading(Network.KIND.root, network.oid):
            draft = space.draft()
            if network.is_reservation:
                space.insert(RESERVATIONS, [(network.oid, network.parent_id)])
            own = {"VLAN_ID": network.vlan_id, "OUTER_VLAN_ID": network.outer_vlan_id}
            found = [checks.given(own)] if network.read_only else links.by_range(network).values()
            vlan_ids.claim(draft, network, found)
            space.store(network, draft)
