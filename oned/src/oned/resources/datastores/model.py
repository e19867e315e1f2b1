"""A datastore as it is stored."""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import ClassVar

from oned.agent.protocol import Space, disk_types
from oned.model import simulated_space
from oned.model.access.acl import ObjectType
from oned.model.pools.elements import (
    ID,
    NAME,
    OWNER,
    PERMISSIONS,
    TEMPLATE,
    ids,
    number,
    quoted,
    references,
)
from oned.model.pools.objects import Kind
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables import orders
from oned.resources.clusters import Member
from oned.resources.datastores.backends import BY_TM_MAD, LOCAL, Backend
from oned.template import types

READY = 0
DISABLED = 1
LIMIT = types.Size(-1, 10**15 - 1)
"""The type of LIMIT_MB; -1 means no limit."""

NO_DRIVER = "-"


class Type(IntEnum):
    IMAGE_DS = 0
    SYSTEM_DS = 1
    FILE_DS = 2
    BACKUP_DS = 3


@dataclass(slots=True, kw_only=True)
class Datastore(Member):
    """A datastore.

    Attributes:
        base_path: its directory. It never changes, because images and VMs have files in it.
        total_mb: 0 until it is measured.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.DATASTORE,
        root="DATASTORE",
        elements=(
            *(ID, *OWNER, NAME, PERMISSIONS),
            *(quoted("ds_mad"), quoted("tm_mad"), quoted("base_path")),
            *(number("type"), number("disk_type"), number("state"), ids("clusters")),
            *(number("total_mb"), number("free_mb"), number("used_mb")),
            *(references("images"), TEMPLATE),
        ),
        taken_by="DATASTORE",
        filtered_by=("TYPE",),
        last_id=99,
        last_counts=True,
        shared=False,
    )

    ds_mad: str = NO_DRIVER
    tm_mad: str = ""
    base_path: str = ""
    type: int = Type.IMAGE_DS
    disk_type: int = disk_types.FILE.number
    state: int = READY
    total_mb: int = 0
    free_mb: int = 0
    used_mb: int = 0
    images: ReferenceSet = field(default_factory=ReferenceSet)

    @property
    def is_system(self) -> bool:
        return self.type == Type.SYSTEM_DS

    @property
    def is_backup(self) -> bool:
        return self.type == Type.BACKUP_DS

    @property
    def is_enabled(self) -> bool:
        return self.state == READY

    @property
    def is_dummy(self) -> bool:
        """Whether the datastore has a dummy driver, and so stores no real files."""
        return orders.DUMMY in (self.ds_mad, self.tm_mad)

    @property
    def backend(self) -> Backend:
        """The storage backend that TM_MAD selects; ``LOCAL`` for backup and read-only
        datastores.
        """
        backend = LOCAL if self.is_backup or self.read_only else BY_TM_MAD[self.tm_mad]
        return backend if self.is_system else backend.images or backend

    @property
    def has_own_space(self) -> bool:
        """Whether the datastore has a single capacity for the entire zone.

        False for a local system datastore, which has separate space on each host.
        """
        return not self.is_system or self.backend.shares_volumes

    @property
    def bridge(self) -> str:
        """The first host of BRIDGE_LIST, which creates and deletes the images; "" if none."""
        return next(iter(self.bridges), "")

    @property
    def bridges(self) -> list[str]:
        """The hosts of BRIDGE_LIST that may create and delete the datastore's images.

        A backup datastore can have several, and so can some backends.
        """
        names = self.template.get("BRIDGE_LIST").split()
        backend = self.backend
        # Only the first has the files. In OpenNebula, such a list does not say where they are.
        return names[:1] if backend.has_several_bridges and not backend.shares_volumes else names

    @property
    def storage_host(self) -> str:
        """The host from which other hosts copy the datastore's images.

        Empty for shared, dummy and backup datastores, and if BRIDGE_LIST is not set.
        """
        return "" if self.backend.shares_volumes or self.is_dummy or self.is_backup else self.bridge

    @property
    def disk_defaults(self) -> dict[str, str]:
        """The DISK attributes that disks inherit from this datastore unless they set them."""
        sparse = types.BOOLEAN.read(self.template.get("SPARSE"), None)
        return {} if sparse is None else {"SPARSE": types.BOOLEAN.format(sparse)}

    @property
    def has_simulated_space(self) -> bool:
        """Whether this is a dummy datastore, and the dummy driver has measured it."""
        return self.is_dummy and self.total_mb >= simulated_space.SIZE_MB

    @property
    def available_mb(self) -> int:
        """The free space, reduced to what LIMIT_MB still allows. Simulated use does not count."""
        limit = LIMIT.read(self.template.get("LIMIT_MB"), -1)
        if self.has_simulated_space:
            return simulated_space.SIZE_MB if limit < 0 else min(simulated_space.SIZE_MB, limit)
        return self.free_mb if limit < 0 else max(0, min(self.free_mb, limit - self.used_mb))

    def set_space(self, space: Space) -> None:
        self.total_mb = space["total_mb"]
        self.used_mb = space["used_mb"]
        self.free_mb = space["free_mb"]

    def debit(self, size_mb: int) -> None:
        """Move up to ``size_mb`` from the free to the used space, until the next measurement."""
        taken = min(size_mb, self.free_mb)
        self.used_mb, self.free_mb = self.used_mb + taken, self.free_mb - taken
