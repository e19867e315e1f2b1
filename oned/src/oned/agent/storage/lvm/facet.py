"""Primitives for LVM: the logical volumes of one volume group, and their devices on this host."""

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
        """None if this host has no such group."""

    async def health(self) -> Health:
        """Raises ``Failed`` if this host has no such group."""

    async def volumes(self) -> dict[str, Lv]:
        """By name. Raises ``Failed`` if this host has no such group."""

    # These change the metadata. They need the group's lock, and are never cancelled. A new volume
    # is inactive, and no boot activates it. Changing a thin volume may leave its pool active.

    async def create(self, name: str, size_mb: int, tags: Collection[str]) -> None:
        """Create a thick volume. It holds whatever its extents held before."""

    async def create_pool(self, name: str, size_mb: int, tags: Collection[str]) -> None: ...

    async def create_thin(self, name: str, size_mb: int, pool: str, tags: Collection[str]) -> None:
        """Create a thin volume, which reads as zeroes."""

    async def create_snapshot(
        self, name: str, origin: str, pool: str, tags: Collection[str]
    ) -> None:
        """Create a writable thin volume with the content of ``origin``.

        That is thin, and then ``pool`` is empty; or it is an external origin for ``pool``: thick,
        read-only, and inactive here unless it is an origin already.
        """

    async def extend(self, name: str, size_mb: int) -> None:
        """Extend a smaller volume or pool. A thick volume's new part holds earlier data."""

    async def rename(self, name: str, target: str) -> None: ...

    async def retag(self, name: str, add: Collection[str], remove: Collection[str]) -> None: ...

    async def make_read_only(self, name: str) -> None:
        """Make a volume read-only. It must be writable now."""

    async def skip_activation(self, name: str) -> None:
        """Keep hosts from activating a volume or pool of OpenNebula when they boot."""

    async def remove(self, name: str) -> None:
        """Remove a volume that is not open here, and all with it as pool or external origin."""

    # These change only this host. For thin volumes and pools, the first two need the group's lock.

    async def activate(self, name: str) -> None:
        """A thin volume activates its pool and its external origin too."""

    async def deactivate(self, names: Collection[str]) -> None:
        """In this order, so name a pool last. Fails if one is open."""

    async def discard(self, name: str) -> None:
        """Drop the outdated devices of a thick volume, or of a pool and its thin volumes.

        It may have been removed since. Nothing is written to the shared disk. Fails if one is open.
        """

    async def foreign_devices(self, name: str) -> list[str]:
        """The paths of devices that other software has built on a volume or on its stand-in."""

    async def link(self, name: str, path: str) -> None:
        """Make ``path`` a symbolic link to the volume's device, which need not exist yet."""

    async def is_linked(self, name: str, datastore: str) -> bool:
        """Whether the directory of any VM in a system datastore's directory has such a link."""

    async def create_stand_in(self, name: str, size_mb: int, path: str) -> None:
        """Link ``path`` to a new device that QEMU can open, and on which all I/O fails."""

    async def has_stand_in(self, name: str) -> bool: ...

    async def connect_stand_in(self, name: str, size_mb: int) -> None:
        """Pass its I/O to the active volume, with this size. It keeps the volume open."""

    async def remove_stand_in(self, name: str) -> None:
        """Fails if it is open."""

    # The data of active volumes. These take long and may be cancelled. What they write is durable.

    def device(self, name: str) -> str:
        """The file name under which programs open an active volume."""

    async def sector_bytes(self, name: str) -> int: ...

    async def zero(self, name: str, from_mb: int, to_mb: int) -> None: ...

    async def write(self, name: str, path: str, disk_format: str, *, is_zero: bool) -> None:
        """Copy a file or a ``device`` to the start of a volume. With ``is_zero``, skip zeroes."""

    async def read(self, name: str, path: str, disk_format: str) -> None:
        """Copy a volume to a new sparse file."""


class Groups(Protocol):
    def __call__(
        self, group: str, lock: Lock | None = None, group_lock: Lock | None = None
    ) -> Group:
        """Programs inherit both locks, so neither the order nor the group goes on without them."""


LVM = Facet[Groups]("lvm", linux=f"{__package__}.linux")
