"""The storage backends and their capabilities. ``oned.agent.storage`` has their half on hosts."""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

from oned.model.tables.levels import Level
from oned.model.tables.orders import DUMMY
from oned.template.types import BOOLEAN


class DiskType(IntEnum):
    FILE = 0
    RBD = 3


class Backend(NamedTuple):
    """Code asks for these capabilities, and never compares TM_MAD.

    Attributes:
        name: its key in ``oned.agent.storage.BACKENDS``.
        level: the zone level from which it can hold the volumes of VMs.
        is_shared: all hosts see the same volumes. They count against the datastore instead of a
            host, and images that need no clone are used in place.
        thin_formats: the formats of the images that it clones without copying them.
        can_migrate: a VM can move to another system datastore of this backend.
        can_migrate_live: it can do so while it runs.
        can_snapshot: its disks and images can have snapshots.
        can_resize_live: it can grow the disk of a running guest.
        system_snapshot_formats: the formats of the disks that can hold system snapshots.
        has_pool: its images and volatile disks are RBD images, which all hosts reach. The
            capabilities up to migration are about a VM's directory, with its other files.
    """

    name: str
    level: Level
    is_shared: bool
    thin_formats: tuple[str, ...]
    can_migrate: bool
    can_migrate_live: bool
    can_snapshot: bool = True
    can_resize_live: bool = True
    system_snapshot_formats: tuple[str, ...] = ("qcow2",)
    has_pool: bool = False

    @property
    def is_central(self) -> bool:
        """Whether any host can work on its images and measure its space."""
        return self.is_shared or self.has_pool

    @property
    def disk_type(self) -> DiskType:
        return DiskType.RBD if self.has_pool else DiskType.FILE

    def system_attributes(self) -> dict[str, str]:
        """The capabilities as OpenNebula shows them in a system datastore's template."""
        return {
            "SHARED": BOOLEAN.format(self.is_central),
            "DS_MIGRATE": BOOLEAN.format(self.can_migrate),
            "DS_LIVE_MIGRATE": BOOLEAN.format(self.can_migrate_live),
            "DS_MIGRATE_SNAP": "NO",
        }

    def image_attributes(self) -> dict[str, str]:
        """The same for an image datastore. Shared images can also be copied to local storage."""
        if self.has_pool:
            return {"LN_TARGET": "NONE", "CLONE_TARGET": "SELF"}
        copied = {"LN_TARGET": "SYSTEM", "CLONE_TARGET": "SYSTEM", "DISK_TYPE": "FILE"}
        if not self.is_shared:
            return copied
        ssh_mode = {f"{name}_SSH": value for name, value in copied.items()}
        return copied | ssh_mode | {"LN_TARGET": "NONE", "TM_MAD_SYSTEM": "ssh"}


LOCAL = Backend(
    "local", Level.VMS, is_shared=False, thin_formats=(), can_migrate=True, can_migrate_live=True
)
SHARED = Backend(
    "shared",
    Level.OPERATIONS,
    is_shared=True,
    thin_formats=("qcow2",),
    can_migrate=True,
    can_migrate_live=True,
)
CEPH = Backend(
    "ceph",
    Level.OPERATIONS,
    is_shared=False,
    thin_formats=("raw",),
    can_migrate=False,
    can_migrate_live=False,
    system_snapshot_formats=(),
    has_pool=True,
)

BY_TM_MAD = {
    "ssh": LOCAL,
    "local": LOCAL,
    DUMMY: LOCAL,
    "shared": SHARED,
    "qcow2": SHARED,
    "ceph": CEPH,
}

DERIVED = frozenset(
    name for it in BY_TM_MAD.values() for name in it.system_attributes() | it.image_attributes()
)
"""The attributes of a datastore's template that follow from its backend."""
