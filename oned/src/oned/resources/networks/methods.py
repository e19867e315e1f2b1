"""``one.vn.*``, except for the methods on addresses."""

from __future__ import annotations

from dataclasses import replace

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, ownership, sealing, verbs
from oned.model.common.resource import Resource
from oned.resources import clusters
from oned.resources.networks import addresses, attributes, links, overlaps, updates, views, vlan_ids
from oned.resources.networks.lease_rows import LeaseEditor, StoredLeases
from oned.resources.networks.model import Network
from oned.template import Template


def _complete(call: Call, network: Network, new: Template) -> None:
    """Make an update with the text that created the network change nothing."""
    addresses.check_repeated(network, new)
    new.remove("AR")
    if new.values("NAME") == [network.name] and "NAME" not in network.template:
        new.remove("NAME")
    if "SECURITY_GROUPS" not in new and (groups := network.template.get("SECURITY_GROUPS")):
        new.set("SECURITY_GROUPS", groups)
    verbs.keep_restricted(call, Network.KIND, new, network.template)


@UPDATED.of(Network)
def _apply_update(draft: Draft, network: Network) -> None:
    before = overlaps.extents(network)
    links.apply(draft, network)
    overlaps.check(draft.call, network, before)


def _delete_blocker(call: Call, network: Network) -> str | None:
    is_used = any(StoredLeases(call, network.oid, each).highest() >= 0 for each in network.ranges)
    return "Can not remove a virtual network with leases in use" if is_used else None


def _cascade(draft: Draft, network: Network) -> None:
    clusters.leave_all(draft, network)
    vlan_ids.release(draft, network)
    updates.forget(draft, network)
    for each in network.ranges:
        LeaseEditor.of(draft, network.oid, each).clear()


RESOURCE: Resource[Network] = Resource(
    noun="vn",
    model=Network,
    delete_blocker=_delete_blocker,
    cascade=_cascade,
    schema=attributes.NETWORK,
    before_update=_complete,
    show=views.in_list,
)


def register(registry: Registry) -> None:
    """Declare the methods of virtual networks."""
    registry.write(
        "one.vn.allocate",
        _allocate,
        *(template("template", secret=True), Parameter("cluster_id", Type.INT, default=-1)),
        rights=verbs.needed(Right.CREATE, Network.KIND),
        summary="Create a virtual network with its address ranges",
    )
    registry.write(
        "one.vn.recover",
        updates.recover,
        *(integer("id"), integer("operation")),
        rights=verbs.needed(Right.MANAGE, Network.KIND),
        summary="Retry (3) or dismiss (1) the failed updates of a virtual network's VMs",
    )
    verbs.register_info(registry, replace(RESOURCE, show=views.with_leases))
    verbs.register_filtered_pool_info(registry, RESOURCE)
    verbs.register_update(registry, RESOURCE)
    verbs.register_rename(registry, RESOURCE)
    verbs.register_delete(registry, RESOURCE)
    ownership.register_chmod(registry, RESOURCE)
    ownership.register_chown(registry, RESOURCE)
    ownership.register_lock(registry, RESOURCE)
    clusters.register_membership(registry, Network)
    addresses.register(registry)


def _allocate(call: Call, given: TemplateArgument, cluster_id: int) -> int:
    new = given.accept()
    cluster_id = clusters.authorize_creation(call, Network.KIND, cluster_id)
    verbs.check_restricted(call, RESOURCE, new)
    name, ranges = new.get("NAME"), addresses.vectors_of(new)
    if not name:
        raise internal_error("No NAME in template for Virtual Network.")
    verbs.check_free_name(call, RESOURCE, name)
    new.remove("NAME")
    new.remove("AR")
    checks.accept(attributes.NETWORK, new)
    new.set("SECURITY_GROUPS", new.get("SECURITY_GROUPS") or "0")
    with Draft(call) as draft:
        network = draft.insert(call.own(Network(name=name, template=new)))
        clusters.join(draft, network, cluster_id)
        for vector in ranges:
            addresses.add_range(call, network, vector)
        links.apply(draft, network)
        overlaps.check(call, network, {})
        sealing.seal(draft, Network.KIND, new, old=Template())
    return network.oid
