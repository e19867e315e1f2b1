"""A VM group as it is stored. Its members are rows of their own."""

from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.pools import xml
from oned.model.pools.elements import ID, LOCK, NAME, OWNER, PERMISSIONS, TEMPLATE, Element
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables.table import Table

type Role = dict[str, str]

NOWHERE = -1


def _write_roles(roles: list[Role]) -> str:
    """Render a group's roles as the ``<ROLES>`` element."""
    inner = [xml.record("ROLE", dict(sorted(role.items()))) for role in roles]
    return f"<ROLES>{''.join(inner)}</ROLES>"


@dataclass(slots=True, kw_only=True)
class VmGroup(PoolObject):
    """A VM group. The rules between its roles are in its template."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.VMGROUP,
        root="VM_GROUP",
        elements=(
            *(ID, *OWNER, NAME, PERMISSIONS, LOCK),
            Element("roles", "ROLES", _write_roles, lambda body: body.nested("ROLES")),
            TEMPLATE,
        ),
        taken_by="VMGroup",
        per_owner=True,
        called="vm group",
        stored_in="vmgroup_pool",
        has_sizes=True,
        shared=False,
    )

    roles: list[Role] = field(default_factory=list)

    def find_role(self, key: str, value: str) -> Role | None:
        """Return the role whose item ``key``, such as NAME or ID, equals ``value``; or None."""
        return next((role for role in self.roles if role[key] == value), None)


class Member(NamedTuple):
    """A VM in a role, with its host and the target of its open migration."""

    group_id: int
    vm: int
    role: str
    host_id: int = NOWHERE
    target_id: int = NOWHERE

    @property
    def destination(self) -> int:
        """The ID of the host that the VM is migrating to, or else of its host; -1 for none."""
        return self.host_id if self.target_id == NOWHERE else self.target_id


MEMBERS = Table("vmgroup_members", Member, key=2, shared=False)
