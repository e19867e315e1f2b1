"""A virtual router: NICs that all of its VMs have, with optional floating addresses."""

from dataclasses import dataclass, field
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.common import checks
from oned.model.pools.elements import ID, LOCK, NAME, OWNER, PERMISSIONS, TEMPLATE, ids
from oned.model.pools.objects import Kind, PoolObject
from oned.template import Vector
from oned.template.schema import Schema
from oned.template.types import TEXT, Integer

VMS_MAX = 16
"""The most VMs of a router, since one log entry changes all of them."""

VM_ATTRIBUTES = ("VROUTER_ID", "VROUTER_KEEPALIVED_ID", "VROUTER_KEEPALIVED_PASSWORD")

_VRRP_IDS = 255
_VRRP_ID = Integer(1, _VRRP_IDS)
_TEMPLATE_ID = Integer(-1, 2**31 - 1)

SCHEMA = Schema(
    {"KEEPALIVED_ID": _VRRP_ID, "KEEPALIVED_PASSWORD": TEXT, "TEMPLATE_ID": _TEMPLATE_ID}
)


@dataclass(slots=True, kw_only=True)
class VirtualRouter(PoolObject):
    """A virtual router. Its NICs are in its template."""

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.VROUTER,
        root="VROUTER",
        elements=(ID, *OWNER, NAME, PERMISSIONS, LOCK, ids("vms"), TEMPLATE),
        called="virtual router",
        stored_in="vrouter_pool",
        has_sizes=True,
        shared=False,
    )

    vms: set[int] = field(default_factory=set)

    @property
    def nics(self) -> list[Vector]:
        return self.template.vectors("NIC")

    @property
    def default_template_id(self) -> int:
        """The ID of the VM template for the router's new VMs, or -1."""
        return _TEMPLATE_ID.read(self.template.get("TEMPLATE_ID"), -1)

    def vm_attributes(self) -> dict[str, str]:
        """Return VROUTER_ID and the keepalived ID and password, for a new VM's TEMPLATE and
        CONTEXT.

        An empty password is left out.
        """
        vrrp_id = _VRRP_ID.read(self.template.get("KEEPALIVED_ID"), self.oid % _VRRP_IDS + 1)
        values = (str(self.oid), str(vrrp_id), self.template.get("KEEPALIVED_PASSWORD"))
        return checks.given(dict(zip(VM_ATTRIBUTES, values, strict=True)))
