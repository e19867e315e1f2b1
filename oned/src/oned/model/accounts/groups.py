"""Groups: their members and administrators."""

from dataclasses import dataclass, field
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import MEMBERS_USE, Permissions
from oned.model.pools.elements import ID, NAME, TEMPLATE, ids, references
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet

KIND = Kind(
    type=ObjectType.GROUP,
    root="GROUP",
    elements=(ID, NAME, TEMPLATE, references("users"), ids("admins")),
    same=(("gid", "oid"), ("gname", "name")),
    taken_by="GROUP",
    last_id=99,
    shared=True,
)


@dataclass(slots=True, kw_only=True)
class Group(PoolObject):
    """A group. Its owner is oneadmin and its group is itself, so that its members see it."""

    KIND: ClassVar[Kind] = KIND

    uid: int = ONEADMIN
    permissions: Permissions = MEMBERS_USE
    users: ReferenceSet = field(default_factory=ReferenceSet)
    admins: set[int] = field(default_factory=set)

    def remove_user(self, uid: int) -> None:
        """Take a user out, as a member and as an administrator."""
        self.users.discard(uid)
        self.admins.discard(uid)
