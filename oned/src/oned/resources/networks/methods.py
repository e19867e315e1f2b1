"""The API methods of virtual networks, ``one.vn.*``, except for those in ``addresses``."""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import KEEP, Right
from oned.model.accounts.groups import Group
from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import (
    checks,
    dependents,
    footprint,
    former_defaults,
    sealing,
    verbs,
    weak_references,
)
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.tables.levels import Level
from oned.resources import clusters
from oned.resources.networks import (
    addresses,
    attributes,
    definitions,
    filtering,
    first_links,
    lease_holders,
    links,
    overlaps,
    reservations,
    tenancy,
    updates,
    views,
    vlan_ids,
)
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import DEFINED, RESERVATIONS, Network
from oned.template import Template
from oned.template.schema import nth

_GROUP_USES = (KEEP, KEEP, KEEP, 1, KEEP, KEEP, KEEP, KEEP, KEEP)


def _complete(call: Call, network: Network, new: Template) -> None:
    """Prepare an update's template ``new``, so that resending the original changes nothing.

    Removes AR and an unchanged NAME. Restores GATEWAY_SETTINGS, and a reservation's inherited ones.
    """
    definitions.check_repeated(call, network, new)
    new.remove("AR")
    new.remove(attributes.GATEWAY_SETTINGS)
    if offered := network.template.vector(attributes.GATEWAY_SETTINGS):
        new.set(attributes.GATEWAY_SETTINGS, offered)
    if new.values("NAME") == [network.name] and "NAME" not in network.template:
        new.remove("NAME")
    if network.is_reservation:
        for name, value in reservations.link_attributes(network.template).items():
            if name not in new:
                new.set(name, value)


@UPDATED.of(Network)
def _apply_update(draft: Draft, network: Network) -> None:
    """Apply an updated network's bridge and VLAN settings, and refuse forbidden changes.

    If the change affects existing NICs, the network's VMs are marked for an update.
    """
    links.apply(draft, network)
    reservations.check_link(draft.call, network)
    tenancy.check(draft.call, network)
    overlaps.check(draft.call, network)
    DEFINED.run(draft, network)


def _delete_blocker(call: Call, network: Network) -> str | None:
    """Return all that prevents the deletion of a network with addresses on hold, or else None."""
    if not lease_holders.has_holds(call, network):
        return None
    if others := dependents.obstacle(call, network):
        return f"{others} Also release its held addresses"
    return f"{lease_holders.IN_USE} First release its held addresses"


def _cascade(draft: Draft, network: Network) -> None:
    """Remove a deleted network from its clusters, and free its VLAN IDs and other rows.

    A reservation's addresses go back to its parent.
    """
    clusters.leave_all(draft, network)
    vlan_ids.release(draft, network)
    updates.forget(draft, network)
    first_links.forget(draft, network.oid)
    for address_range in network.ranges:
        LeaseEditor.of(draft, network.oid, address_range).clear()
        reservations.give_back(draft, network, address_range)
    if network.is_reservation:
        draft.delete(RESERVATIONS, network.oid)


RESOURCE: Resource[Network] = Resource(
    noun="vn",
    model=Network,
    verbs=("filtered_list", "update", "rename", "delete", "chmod", "chown", "lock"),
    delete_blocker=_delete_blocker,
    cascade=_cascade,
    schema=attributes.NETWORK,
    before_update=_complete,
    quota=partial(footprint.limit, Network.KIND),
    usage=lambda _call, network: reservations.quota_usage(network),
    show=views.in_list,
    show_all=views.all_in_list,
)
dependents.declare(clusters.membership(Network), lease_holders.dependency(Network))
weak_references.declare(
    Network,
    "vn",
    ById(ObjectType.SECGROUP, "TEMPLATE/SECURITY_GROUPS"),
    ById(ObjectType.SECGROUP, "AR_POOL/AR/SECURITY_GROUPS"),
    refusal="It is used by {used}. Remove it from their security groups first.",
)


def register(registry: Registry) -> None:
    registry.write(
        "one.vn.allocate",
        _allocate,
        *(template("template", secret=True), Parameter("cluster_id", Type.INT, default=-1)),
        Parameter("group_id", Type.INT, default=-1),
        rights=verbs.needed(Right.CREATE, Network.KIND),
        summary="Create a virtual network with its address ranges; group_id, which OpenNebula"
        " lacks, gives it to a group whose members may use it",
    )
    registry.write(
        "one.vn.recover",
        updates.recover,
        *(integer("id"), integer("operation")),
        rights=verbs.needed(Right.MANAGE, Network.KIND),
        summary="Retry (3) or dismiss (1) the failed updates of a virtual network's VMs",
    )
    registry.write(
        "one.vn.reserve",
        partial(reservations.reserve, RESOURCE),
        *(integer("id"), template("template")),
        rights=verbs.needed(Right.USE, Network.KIND),
        summary="Reserve addresses of a virtual network, as a network of the caller",
    )
    verbs.register_info(registry, replace(RESOURCE, show=views.with_leases))
    verbs.register(registry, RESOURCE)
    clusters.register_membership(registry, Network)
    addresses.register(registry)


def _allocate(call: Call, given: TemplateArgument, cluster_id: int, gid: int = -1) -> int:
    """Create a network in a cluster, and return its ID.

    Unless ``gid`` is negative, the network belongs to that group, whose members may use it.
    """
    new = given.accept()
    cluster_id = clusters.authorize_creation(call, Network.KIND, cluster_id)
    verbs.check_restricted(call, RESOURCE, new)
    if not (name := new.get("NAME")):
        raise internal_error("No NAME in template for Virtual Network.", attribute="NAME")
    with Draft(call) as draft:
        network = draft.insert(call.own(Network(name=name, template=new)))
        if gid >= 0:
            group = call.load_authorized(Group, gid, Right.USE)
            network.gid = gid
            network.gname = group.name
            network.permissions = network.permissions.changed(_GROUP_USES)
        set_up(draft, network, [cluster_id])
    return network.oid


def set_up(
    draft: Draft, network: Network, cluster_ids: Iterable[int], preset: Template | None = None
) -> None:
    """Validate a network that is new in the draft, build its ranges, and add it to clusters.

    Also assigns its bridge and VLAN IDs, lists the default security group unless it names one, and
    encrypts its secrets. ``preset`` is the administrator's network template that it comes from, if
    any. Any user may use the VLAN IDs, MTU and security groups given there.
    """
    call = draft.call
    new = network.template
    ranges = definitions.vectors_of(new, call)
    verbs.check_free_name(call, RESOURCE, network.name)
    new.remove("NAME")
    new.remove("AR")
    checks.accept(attributes.NETWORK, new)
    former_defaults.check(call, network, Template())
    named = filtering.group_ids(new)
    if not named or not call.has(Level.SAFE_DEFAULTS):
        named.add(filtering.DEFAULT)
    new.set(filtering.GROUPS, filtering.listed(named))
    for cluster_id in cluster_ids:
        clusters.join(draft, network, cluster_id)
    for position, vector in enumerate(ranges):
        with checks.inside(nth("AR", position, len(ranges))):
            definitions.add(call, network, vector)
    definitions.check_shared(network)
    links.apply(draft, network, preset)
    tenancy.check(call, network, preset)
    tenancy.close(call, network)
    tenancy.close_for_group(draft, network)
    overlaps.check(call, network)
    DEFINED.run(draft, network)
    sealing.seal(draft, Network.KIND, new, old=Template())
    RESOURCE.quota(call, network.uid, network.oid)(network)
