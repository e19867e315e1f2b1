"""Access rules in OpenNebula's encoding: who may do what to which resources.

A rule has four numbers. ``user`` and ``zone`` are a kind bit and an id, ``resource`` adds the bits
of one or more object types, and ``rights`` is a sum of ``Right``. Rules are evaluated in
``oned.model.access.rules`` and validated in ``oned.model.access.acl_validation``.
"""

from dataclasses import dataclass, replace
from enum import IntFlag
from functools import lru_cache

from oned.model.access.permissions import Right

INDIVIDUAL = 0x1_0000_0000
GROUP = 0x2_0000_0000
ALL = 0x4_0000_0000
CLUSTER = 0x8_0000_0000
KINDS = INDIVIDUAL | GROUP | ALL | CLUSTER
ID = 0xFFFF_FFFF
_INT64_MAX = 0x7FFF_FFFF_FFFF_FFFF


class ObjectType(IntFlag):
    """The type bits of a rule's resource, in the order in which rules name them."""

    VM = 0x10_0000_0000
    HOST = 0x20_0000_0000
    NET = 0x40_0000_0000
    IMAGE = 0x80_0000_0000
    USER = 0x100_0000_0000
    TEMPLATE = 0x200_0000_0000
    GROUP = 0x400_0000_0000
    ACL = 0x800_0000_0000
    DATASTORE = 0x1000_0000_0000
    CLUSTER = 0x2000_0000_0000
    DOCUMENT = 0x4000_0000_0000
    ZONE = 0x8000_0000_0000
    SECGROUP = 0x1_0000_0000_0000
    VDC = 0x2_0000_0000_0000
    VROUTER = 0x4_0000_0000_0000
    MARKETPLACE = 0x8_0000_0000_0000
    MARKETPLACEAPP = 0x10_0000_0000_0000
    VMGROUP = 0x20_0000_0000_0000
    VNTEMPLATE = 0x40_0000_0000_0000
    HOOK = 0x80_0000_0000_0000
    BACKUPJOB = 0x100_0000_0000_0000
    SCHEDULEDACTION = 0x200_0000_0000_0000


IN_CLUSTERS = {
    ObjectType.HOST: "hosts",
    ObjectType.DATASTORE: "datastores",
    ObjectType.NET: "vnets",
}
"""Types that rules can select by cluster, and the attribute of a cluster that lists them."""

NEVER_NAMED = ObjectType.ACL | ObjectType.HOOK
"""Types that rules cannot name: only oneadmin's group acts on them."""
_RULE_TYPES = tuple(t for t in ObjectType if not t & NEVER_NAMED)


@dataclass(frozen=True, slots=True)
class Rule:
    """One rule; ``oid`` is -1 until it has been given an id."""

    user: int
    resource: int
    rights: int
    zone: int
    oid: int = -1

    def __str__(self) -> str:
        types, rights = _names(int(self.resource) & ~ID, self.rights)
        return (
            f"{_selector(self.user, GROUP | INDIVIDUAL | ALL)} "
            f"{types}/{_selector(self.resource, KINDS)} {rights} "
            f"{_selector(self.zone, INDIVIDUAL | ALL)}"
        )

    def to_xml(self) -> str:
        return (
            f"<ACL><ID>{self.oid}</ID><USER>{self.user:x}</USER><RESOURCE>{self.resource:x}"
            f"</RESOURCE><RIGHTS>{self.rights:x}</RIGHTS><ZONE>{self.zone:x}</ZONE>"
            f"<STRING>{self}</STRING></ACL>"
        )

    def with_id(self, oid: int) -> Rule:
        return replace(self, oid=oid)

    def is_individual(self, kind: ObjectType) -> bool:
        """Return True if the rule covers the type ``kind``, and selects an object by its ID."""
        return bool(self.resource & kind and self.resource & INDIVIDUAL)

    def is_within(self, groups: frozenset[int]) -> bool:
        """Return True if the rule selects its objects by group, and that is one of ``groups``."""
        return bool(self.resource & GROUP) and self.resource & ID in groups

    def reaches(self, other: Rule) -> bool:
        """Return True if this rule selects at least the objects and the zone that ``other`` does.

        The object selector and the zone must each be "all", or the same as in ``other``. Users,
        object types and rights are not compared.
        """
        objects = KINDS | ID
        same_or_all = self.resource & objects in (ALL, other.resource & objects)
        return same_or_all and self.zone in (ALL, other.zone)

    def names_user(self, uid: int) -> bool:
        """Return True if the rule grants its rights to exactly this user."""
        return self.user == INDIVIDUAL | uid

    def names(self, kind: ObjectType, oid: int) -> bool:
        """Whether the rule names this object, and so must be deleted with it."""
        objects = self.resource & (KINDS | ID)
        match kind:
            case ObjectType.USER if self.names_user(oid):
                return True
            case ObjectType.GROUP if GROUP | oid in (self.user, objects):
                return True
            case ObjectType.ZONE if self.zone == INDIVIDUAL | oid:
                return True
            case ObjectType.CLUSTER if objects == CLUSTER | oid:
                return True
        return bool(self.resource & kind) and objects == INDIVIDUAL | oid


@lru_cache(maxsize=256)
def _names(types: int, rights: int) -> tuple[str, str]:
    """Return the names of the object types and of the rights in two masks, each joined by "+"."""
    return (
        "+".join(str(kind.name) for kind in _RULE_TYPES if types & kind),
        "+".join(str(right.name) for right in Right if rights & right),
    )


def _selector(number: int, kinds: int) -> str:
    """Format a rule's selector as ``@group``, ``#id``, ``%cluster`` or ``*``.

    Only the kind bits in ``kinds`` count. Return "??" if none of them is set.
    """
    oid = number & ID
    if number & kinds & GROUP:
        return f"@{oid}"
    if number & kinds & INDIVIDUAL:
        return f"#{oid}"
    if number & kinds & CLUSTER:
        return f"%{oid}"
    return "*" if number & kinds & ALL else "??"


def parse_hex(text: str) -> int | None:
    """Parse a hexadecimal parameter of ``one.acl.addrule``; None if it is malformed."""
    digits = text.strip().removeprefix("0x").removeprefix("0X")
    if not digits or "_" in digits:
        return None
    try:
        number = int(digits, 16)
    except ValueError:
        return None
    return number if 0 <= number <= _INT64_MAX else None
