"""A virtual data center as it is stored."""

from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

from oned.model.access.acl import IN_CLUSTERS, ObjectType
from oned.model.pools.elements import ID, NAME, TEMPLATE, Element, references
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet

DEFAULT = 0
ALL_RESOURCES = -10

MEMBERS = {ObjectType.CLUSTER: "clusters", **IN_CLUSTERS}
"""The attribute that lists each type of resource."""


class Member(NamedTuple):
    """A resource of a zone, or ``ALL_RESOURCES`` of its type."""

    zone_id: int
    oid: int

    def to_xml(self, tag: str) -> str:
        return f"<{tag}><ZONE_ID>{self.zone_id}</ZONE_ID><{tag}_ID>{self.oid}</{tag}_ID></{tag}>"


def _members(name: str) -> Element:
    """Declare the XML element that stores the set of members ``name``, such as ``hosts``."""
    outer = name.upper()
    tag = name.upper().removesuffix("S")
    return Element(
        name,
        outer,
        lambda members: (
            f"<{outer}>{''.join([member.to_xml(tag) for member in sorted(members)])}</{outer}>"
        ),
        lambda body: {
            Member(int(element["ZONE_ID"]), int(element[f"{tag}_ID"]))
            for element in body.nested(outer)
        },
    )


@dataclass(slots=True, kw_only=True)
class Vdc(PoolObject):
    """A virtual data center. Each of its groups has access rules for each of its resources."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.VDC,
        root="VDC",
        elements=(ID, NAME, references("groups"), *map(_members, MEMBERS.values()), TEMPLATE),
        taken_by="Vdc",
        called="VDC",
        last_id=99,
        shared=True,
    )

    groups: ReferenceSet = field(default_factory=ReferenceSet)
    clusters: set[Member] = field(default_factory=set)
    hosts: set[Member] = field(default_factory=set)
    datastores: set[Member] = field(default_factory=set)
    vnets: set[Member] = field(default_factory=set)

    def members(self, kind: ObjectType) -> set[Member]:
        """Return the mutable set of the VDC's resources of one type."""
        members: set[Member] = getattr(self, MEMBERS[kind])
        return members
