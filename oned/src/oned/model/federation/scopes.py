"""Defines which types of objects a federation shares, and which ACL rules refer to an object."""

from collections.abc import Iterable
from typing import NamedTuple

from oned.model.access.acl import ALL, INDIVIDUAL, ObjectType, Rule
from oned.model.federation.membership import Membership
from oned.model.tables.table import Table

SHARED = frozenset(
    {
        *(ObjectType.USER, ObjectType.GROUP, ObjectType.VDC, ObjectType.ZONE),
        *(ObjectType.MARKETPLACE, ObjectType.MARKETPLACEAPP),
    }
)
"""The pools that only the master writes. ``oned.resources.federation.shared`` has all tables."""


class Deleted(NamedTuple):
    """An object that a slave has deleted, and that ACL rules or VDCs still name."""

    object_type: int
    oid: int


CLEANUPS = Table("federation_cleanups", Deleted, key=2, shared=False)


def rules_naming(rules: Iterable[Rule], zone: Membership, kind: ObjectType, oid: int) -> list[Rule]:
    """Return the ACL rules to delete when ``zone`` deletes its object ``oid`` of type ``kind``.

    For a shared type, these are all ``rules`` that name the object. For a local type, they must
    also apply to this zone. A rule for all zones then counts only outside a federation: inside one,
    it also names the other zones' objects with that ID.
    """
    named = [rule for rule in rules if rule.names(kind, oid)]
    if kind in SHARED:
        return named
    own = INDIVIDUAL | zone.zone_id
    return [rule for rule in named if rule.zone == own or (rule.zone == ALL and not zone.epoch)]
