"""Encodes the holder of a lease as one number.

A VM's ID stands for itself, and -1 for a hold. Reservations and virtual routers are below -1.
"""

from oned.model.access.acl import ID, ObjectType

HELD = -1

TAGS = {ObjectType.VM: "VM", ObjectType.NET: "VNET", ObjectType.VROUTER: "VROUTER"}
"""The element that names each type of holder in a LEASE."""


def of(kind: ObjectType, oid: int) -> int:
    """Encode an object's type and ID as a holder number."""
    return oid if kind is ObjectType.VM else -(kind.value | oid)


def split(holder: int) -> tuple[ObjectType, int]:
    """Return a holder's type and ID. Clients see a hold as VM -1."""
    if holder >= HELD:
        return ObjectType.VM, holder
    return ObjectType(-holder & ~ID), -holder & ID
