"""Clusters: hosts, datastores and networks that belong together."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import ClassVar, Self

from oned.methods import verbs
from oned.methods.access import create
from oned.methods.call import Call
from oned.methods.registry import Registry, Where, string
from oned.methods.resource import Resource, system_stays
from oned.state.acl import ObjectType
from oned.state.elements import ID, NAME, TEMPLATE, ids
from oned.state.objects import Kind, PoolObject
from oned.state.permissions import Right
from oned.template import Template

DEFAULT = 0


def nothing_reserved() -> Template:
    """The template that clusters and hosts begin with."""
    return Template.parse('RESERVED_CPU=""\nRESERVED_MEM=""')


@dataclass(slots=True, kw_only=True)
class Cluster(PoolObject):
    """A cluster; new ones reserve nothing of their hosts."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.CLUSTER,
        root="CLUSTER",
        elements=(ID, NAME, ids("hosts"), ids("datastores"), ids("vnets"), TEMPLATE),
        taken_by="CLUSTER",
        last_id=99,
        last_counts=True,
        level=2,
    )

    hosts: set[int] = field(default_factory=set)
    datastores: set[int] = field(default_factory=set)
    vnets: set[int] = field(default_factory=set)
    template: Template = field(default_factory=nothing_reserved)

    @classmethod
    def first(cls) -> tuple[Self, ...]:
        return (cls(oid=DEFAULT, name="default"),)


def _delete_blocker(call: Call, cluster: Cluster) -> str | None:
    if stays := system_stays(call, cluster):
        return stays
    for members in ("hosts", "datastores", "vnets"):
        if count := len(getattr(cluster, members)):
            return f"Cluster {cluster.oid} is not empty, it contains {count} {members}."
    return None


RESOURCE: Resource[Cluster] = Resource(
    noun="cluster", model=Cluster, delete_right=Right.ADMIN, delete_blocker=_delete_blocker
)


def register(registry: Registry) -> None:
    """Declare the methods of clusters."""
    registry.write(
        "one.cluster.allocate",
        _allocate,
        string("name"),
        rights=verbs.needed(Right.CREATE, Cluster.KIND),
        summary="Create a cluster",
    )
    verbs.register_info(registry, RESOURCE, where=Where.LEADER)
    verbs.register_pool_info(registry, RESOURCE)
    verbs.register_update(registry, RESOURCE)
    verbs.register_delete(registry, RESOURCE)


def _allocate(call: Call, name: str) -> int:
    call.authorize(create(Cluster.KIND))
    with verbs.creating(Cluster.KIND):
        verbs.check_free_name(call, RESOURCE, name)
    oid, counter = call.new_id(Cluster.KIND.table)
    call.change(Cluster(oid=oid, name=name).insert(), counter)
    return oid
