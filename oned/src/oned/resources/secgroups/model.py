"""A security group as it is stored, and the rows that say who uses and enforces it."""

from dataclasses import dataclass
from typing import ClassVar, NamedTuple, Self

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Permissions
from oned.model.pools.elements import ID, NAME, OWNER, PERMISSIONS, TEMPLATE, constant
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables.table import Table
from oned.resources.networks import filtering
from oned.template import Vector

DEFAULT = filtering.DEFAULT
OWN_GROUP = "ALLOW_OWN_GROUP"
"""Lets in everything from the group peers: the VMs that have a NIC's network and its VM's group.

It is no item of a RULE, because a client that dropped the item would open the rule to everybody.
"""
UPDATED, OUTDATED, UPDATING, ERROR = STATES = ("UPDATED", "OUTDATED", "UPDATING", "ERROR")
LOADED = 1
WITHHELD = 2


@dataclass(slots=True, kw_only=True)
class SecurityGroup(PoolObject):
    """A security group. Its lists of VMs are filled in when it is shown."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.SECGROUP,
        root="SECURITY_GROUP",
        elements=(
            *(ID, *OWNER, NAME, PERMISSIONS),
            *(constant(f"{state}_VMS") for state in STATES),
            TEMPLATE,
        ),
        taken_by="SecurityGroup",
        per_owner=True,
        last_id=99,
        has_sizes=True,
        called="security group",
        stored_in="secgroup_pool",
        shared=False,
    )

    @classmethod
    def first(cls) -> tuple[Self, ...]:
        """Return a new zone's groups: only the default one."""
        group = cls(oid=DEFAULT, name="default", uname="oneadmin", gname="oneadmin")
        group.permissions = Permissions(0o744)
        group.template.set("DESCRIPTION", "For NICs that have no other security group.")
        group.template.add("RULE", Vector({"PROTOCOL": "ALL", "RULE_TYPE": "OUTBOUND"}))
        group.admit_basics()
        return (group,)

    def admit_basics(self) -> None:
        """Add what lets in SSH, ping and the traffic of peers."""
        self.template.set(OWN_GROUP, "YES")
        for protocol, key, value in (
            ("TCP", "RANGE", "22"),
            ("ICMP", "ICMP_TYPE", "8"),
            ("ICMPV6", "ICMPV6_TYPE", "128"),
        ):
            rule = Vector({"PROTOCOL": protocol, "RULE_TYPE": "INBOUND", key: value})
            if rule not in self.template.vectors("RULE"):
                self.template.add("RULE", rule)


class Member(NamedTuple):
    vm: int
    group_id: int


class Ports(NamedTuple):
    """The filtered NICs of a VM, for each host where it has a placement.

    Attributes:
        body: each ``oned.agent.protocol.rulesets.Port`` by its tap, as JSON.
        is_confirmed: ``LOADED`` once the host has this body, ``WITHHELD`` once it has closed the
            NICs for lack of room, else 0.
    """

    vm: int
    host_id: int
    body: str
    is_confirmed: int = 0


class Generation(NamedTuple):
    """The digest of a group's rules that a host has loaded."""

    host_id: int
    group_id: int
    digest: str


class LoadError(NamedTuple):
    """Why a host could not load its rule set."""

    host_id: int
    message: str


MEMBERS = Table("secgroup_vms", Member, key=2, indexes=(("group_id",),), shared=False)
PORTS = Table("firewall_ports", Ports, key=2, indexes=(("host_id",),), shared=False)
GENERATIONS = Table(
    "firewall_generations", Generation, key=2, indexes=(("group_id",),), shared=False
)
ERRORS = Table("firewall_errors", LoadError, shared=False)
