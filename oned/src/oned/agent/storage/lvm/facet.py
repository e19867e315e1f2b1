"""The host interface for LVM: the logical volumes of one group, and their devices on this host."""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, NamedTuple, Protocol

from oned.agent.protocol import Space
from oned.agent.storage.lvm.health import Health
from oned.agent.system import Facet, Lock


class Lv(NamedTuple):
    """A logical volume.

    Attributes:
        size_mb: rounded up to whole extents when it was created or extended.
        pool: of a thin volume.
        origin: what a thin volume is a snapshot of. When that is removed, its external origin.
        is_active: on this host. A pool is active while any of its devices is.
    """

    name: str
    kind: Literal["thick", "thin", "pool"]
    size_mb: int
    tags: frozenset[str] = frozenset()
    pool: str = ""
    origin: str = ""
    is_read_only: bool = False
    is_active: bool = False
    is_open: bool = False


class Group(Protocol):
    """A volume group on a disk that hosts share. Names of volumes are without the group's.

    Nothing here keeps hosts apart, and no host notices what another has active.
    """

    @property
    def host(self) -> str:
        """This host's name, as it may appear in a tag."""

    async def space(self) -> Space | None:
        """Return the volume group's space, or None if this host has no such group."""

    async def health(self) -> Health:
        """Return the group's missing disks and metadata usage; raise ``Failed`` if it is absent."""

    async def volumes(self) -> dict[str, Lv]:
        """Return the group's volumes by name. Raise ``Failed`` if this host has no such group."""

    # These change the metadata. They need the group's lock, and are never cancelled. A new volume
    # is inactive, and no boot activates it. Changing a thin volume may leave its pool active.

    async def create(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        """Create an inactive thick volume.

        It is not zeroed, so it may contain the data of deleted volumes.
        """

    async def create_pool(self, name: str, size_mb: int, tags: Collection[str]) -> None: ...

    async def create_thin(self, name: str, size_mb: int, pool: str, tags: Collection[str]) -> None:
        """Create a thin volume, which reads as zeroes."""

    async def create_snapshot(
        self, name: str, origin: str, pool: str, tags: Collection[str]
    ) -> None:
        """Create the writable thin volume ``name`` as a snapshot of ``origin``.

        If ``origin`` is thin, pass "" as ``pool``. If it is thick, it becomes the external origin
        of a snapshot in ``pool``. It must then be read-only and, for its first snapshot, inactive
        on this host.
        """

    async def extend(self, name: str, size_mb: int) -> None:
        """Grow a volume or pool to ``size_mb``, which must exceed its present size.

        The new part of a thick volume is not zeroed, so it may contain the data of deleted volumes.
        """

    async def rename(self, name: str, target: str) -> None: ...

    async def retag(self, name: str, add: Collection[str], remove: Collection[str]) -> None: ...

    async def make_read_only(self, name: str) -> None:
        """Make a volume read-only. It must be writable now."""

    async def skip_activation(self, name: str) -> None:
        """Set LVM's activation skip flag on a volume or pool, so that no host activates it at
        boot.
        """

    async def remove(self, name: str) -> None:
        """Delete a volume, which must not be open on this host.

        If it is a thin pool or an external origin, the thin volumes that depend on it are deleted
        too.
        """

    # These change only this host. For thin volumes and pools, the first two need the group's lock.

    async def activate(self, name: str) -> None:
        """Activate a volume on this host, and a thin one's pool and external origin too."""

    async def deactivate(self, names: Collection[str]) -> None:
        """Deactivate volumes in this order, so name a pool last.

        Raise ``Failed`` if one is open.
        """

    async def discard(self, name: str) -> None:
        """Remove this host's stale devices for a thick volume, or for a pool and its volumes.

        The volume itself may be gone. Nothing is written to the shared disk. Raises ``Failed`` if a
        device is open.
        """

    async def foreign_devices(self, name: str) -> list[str]:
        """Return the devices that other software has built on a volume or on its stand-in."""

    async def link(self, name: str, path: str) -> None:
        """Make ``path`` a symbolic link to the volume's device, which need not exist yet."""

    async def is_linked(self, name: str, datastore: str) -> bool:
        """Return True if any VM directory in the directory ``datastore`` links to the volume."""

    async def create_stand_in(self, name: str, size_mb: int, path: str) -> None:
        """Create a volume's stand-in, on which all I/O fails at first, and link ``path`` to it."""

    async def has_stand_in(self, name: str) -> bool: ...

    async def connect_stand_in(self, name: str, size_mb: int) -> None:
        """Map a stand-in to its active volume, with this size. It then keeps the volume open."""

    async def remove_stand_in(self, name: str) -> None:
        """Remove a volume's stand-in. Raise ``Failed`` if it is open."""

    # The data of active volumes. These take long and may be cancelled. What they write is durable.

    def device(self, name: str) -> str:
        """Return the path under which programs open an active volume."""

    async def sector_bytes(self, name: str) -> int: ...

    async def zero(self, name: str, from_mb: int, to_mb: int) -> None: ...

    async def write(self, name: str, path: str, disk_format: str, *, is_zero: bool) -> None:
        """Copy the disk file or block device at ``path`` to the start of the active volume
        ``name``.

        ``is_zero`` promises that the volume already reads as zeroes, so that zeroes need not be
        written.
        """

    async def read(self, name: str, path: str, disk_format: str) -> None:
        """Copy a volume to a new sparse file."""


class Groups(Protocol):
    def __call__(
        self, group: str, lock: Lock | None = None, group_lock: Lock | None = None
    ) -> Group:
        """Return the interface to a volume group.

        Programs that change it inherit the order's ``lock`` and the ``group_lock``, so both stay
        held until they end.
        """


LVM = Facet[Groups]("lvm", linux=f"{__package__}.linux")
