"""Clusters: hosts, datastores and networks that belong together.

A *cluster member* is a datastore or network, which can be in several clusters.
"""

from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar, Self

from oned.model.access.acl import IN_CLUSTERS, ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.registry import Registry, Where, integer, string
from oned.model.common import verbs
from oned.model.common.dependents import Dependency
from oned.model.common.resource import Resource, system_stays
from oned.model.pools.elements import ID, NAME, TEMPLATE, references
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet
from oned.resources.settings import cluster_plans, ha_settings, host_settings
from oned.resources.settings.vm_settings import defaults
from oned.template import Template

DEFAULT = 0


def nothing_reserved() -> Template:
    """Return the initial template of a cluster or host, which reserves no CPU or memory."""
    return Template.parse('RESERVED_CPU=""\nRESERVED_MEM=""')


@dataclass(slots=True, kw_only=True)
class Cluster(PoolObject):
    """A cluster. A new one reserves no capacity of its hosts."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.CLUSTER,
        root="CLUSTER",
        elements=(
            ID,
            NAME,
            references("hosts"),
            references("datastores"),
            references("vnets"),
            TEMPLATE,
        ),
        taken_by="CLUSTER",
        last_id=99,
        last_counts=True,
        shared=False,
    )

    hosts: ReferenceSet = field(default_factory=ReferenceSet)
    datastores: ReferenceSet = field(default_factory=ReferenceSet)
    vnets: ReferenceSet = field(default_factory=ReferenceSet)
    template: Template = field(default_factory=nothing_reserved)

    @classmethod
    def first(cls) -> tuple[Self, ...]:
        """Return the clusters of a new zone: only the default cluster."""
        return (cls(oid=DEFAULT, name="default"),)

    def members(self, kind: Kind) -> ReferenceSet:
        """Return the mutable set of the cluster's host, datastore or network IDs, by ``kind``."""
        member_ids: ReferenceSet = getattr(self, IN_CLUSTERS[kind.type])
        return member_ids


@dataclass(slots=True, kw_only=True)
class Member(PoolObject):
    """A datastore or a network: it is in any number of clusters, which list it too."""

    clusters: set[int] = field(default_factory=set)

    @property
    def cluster_ids(self) -> frozenset[int]:
        return frozenset(self.clusters)


def membership(model: type[PoolObject]) -> Dependency:
    """Return the dependency of hosts, datastores or networks on their clusters."""
    return Dependency(
        model,
        ObjectType.CLUSTER,
        lambda _call, cluster: cluster.members(model.KIND),
        f"Cluster {{oid}} is not empty, it contains {{count}} {IN_CLUSTERS[model.KIND.type]}"
        "{names}.",
    )


def _check_update(_call: Call, cluster: Cluster, new: Template) -> None:
    """Validate a new cluster template's settings for VM high availability."""
    ha_settings.check_cluster(new, cluster.template)


def _updated(call: Call, cluster: Cluster, old: Template) -> None:
    """Check an updated cluster's VM defaults, and warn of settings that have no effect."""
    defaults.check_delegated(call, cluster, old)
    cluster_plans.warn_of_unused(cluster.template)


RESOURCE: Resource[Cluster] = Resource(
    noun="cluster",
    model=Cluster,
    verbs=("list", "update", "rename", "delete"),
    long_verbs=("update", "rename"),
    schema=host_settings.CLUSTER,
    before_update=_check_update,
    after_update=_updated,
    show=cluster_plans.show,
    cascade=lambda draft, cluster: cluster_plans.delete(draft, cluster.oid),
    delete_right=Right.ADMIN,
    delete_blocker=system_stays,
)


def register(registry: Registry) -> None:
    """Register the API methods that create, show, change and delete clusters."""
    registry.write(
        "one.cluster.allocate",
        _allocate,
        string("name"),
        rights=verbs.needed(Right.CREATE, Cluster.KIND),
        summary="Create a cluster",
    )
    verbs.register_info(registry, RESOURCE, where=Where.LEADER)
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, name: str) -> int:
    """Create an empty cluster, and return its ID."""
    call.authorize(create(Cluster.KIND))
    with verbs.creating(Cluster.KIND):
        verbs.check_free_name(call, RESOURCE, name)
    with Draft(call) as draft:
        return draft.insert(Cluster(name=name)).oid


def authorize_creation(call: Call, kind: Kind, cluster_id: int) -> int:
    """Require the rights to create an object in a cluster, and return the cluster's ID.

    A negative ``cluster_id`` selects the default cluster, and needs no ADMIN right on it.
    """
    if cluster_id < 0:
        call.authorize(create(kind))
        return DEFAULT
    call.authorize(create(kind), needs(Right.ADMIN, call.load(Cluster, cluster_id), Cluster.KIND))
    return cluster_id


def join(draft: Draft, member: Member, cluster_id: int) -> None:
    """Add a datastore or network to a cluster, and list the cluster in ``member.clusters``.

    The caller must have inserted or edited ``member`` through ``draft``, so that it is saved.
    """
    draft.edit(Cluster, cluster_id).members(member.KIND).add(member.oid)
    member.clusters.add(cluster_id)


def _leave(draft: Draft, member: Member, cluster_id: int) -> None:
    """Remove a datastore or network from a cluster. Both objects are updated."""
    draft.edit(Cluster, cluster_id).members(member.KIND).discard(member.oid)
    member.clusters.discard(cluster_id)


def leave_all(draft: Draft, member: Member) -> None:
    """Remove a datastore or network from all its clusters, when it is deleted."""
    for cluster_id in sorted(member.clusters):
        _leave(draft, member, cluster_id)


def register_membership(registry: Registry, model: type[Member]) -> None:
    """Register the API methods that add objects of ``model`` to a cluster, and remove them.

    They are ``one.cluster.adddatastore`` and ``deldatastore``, or ``addvnet`` and ``delvnet``.
    """
    kind = model.KIND
    noun = model.KIND.root.lower()

    def change(call: Call, oid: int, member_id: int, *, joins: bool) -> int:
        """Add the member to cluster ``oid`` if ``joins``, else remove it. Return ``oid``."""
        cluster = call.load(Cluster, oid)
        member = call.load(model, member_id)
        call.authorize(needs(Right.ADMIN, cluster, Cluster.KIND), needs(Right.ADMIN, member, kind))
        if joins != (oid in member.clusters):
            with Draft(call) as draft:
                (join if joins else _leave)(draft, draft.edit(model, member_id), oid)
        return oid

    for verb, summary in (
        ("add", f"Add a {kind.word} to a cluster"),
        ("del", f"Remove a {kind.word} from a cluster"),
    ):
        registry.write(
            f"one.cluster.{verb}{noun}",
            partial(change, joins=verb == "add"),
            *(integer("id"), integer(f"{noun}_id")),
            rights=("ADMIN CLUSTER", *verbs.needed(Right.ADMIN, kind)),
            summary=summary,
        )
