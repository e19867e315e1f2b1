"""The host interface for Ceph: RBD images, the blocklist and libvirt's secret.

Images are named ``pool/image``, and snapshots ``pool/image@snapshot``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from oned.agent.protocol import Space
from oned.agent.protocol.disk_types.ceph import Ceph
from oned.agent.system import Facet, Lock


class Cluster(Protocol):
    """A client for one Ceph cluster. Changes are durable.

    Each method raises ``Unavailable`` if the cluster does not answer.
    """

    async def space(self, pool: str) -> Space: ...

    async def names(self, pool: str) -> list[str]:
        """Return the names of the images in a pool, without the pool's name."""

    async def metadata(self, image: str) -> dict[str, str] | None:
        """Return an image's metadata, or None if the image is missing.

        Clones inherit the metadata.
        """

    async def set_metadata(self, image: str, key: str, value: str) -> None: ...

    async def remove_metadata(self, image: str, key: str) -> None:
        """Remove a key, if it exists."""

    async def clients(self, image: str) -> list[str]:
        """Return the addresses of the clients that have an image open, except ``rbd-mirror``.

        A dead client is listed for 30 more seconds.
        """

    async def size_mb(self, image: str) -> int: ...

    async def create(self, image: str, size_mb: int) -> None: ...

    async def clone(self, snapshot: str, image: str) -> None: ...

    async def grow(self, image: str, size_mb: int) -> None:
        """Grow an image if it is smaller."""

    async def rename(self, image: str, target: str) -> None:
        """Rename an image or a snapshot. Fails if the target exists."""

    async def snapshots(self, image: str) -> list[str]: ...

    async def create_snapshot(self, snapshot: str) -> None:
        """Create a snapshot, unless it exists."""

    async def remove_snapshot(self, snapshot: str) -> None:
        """Remove a snapshot. Its clones keep their data."""

    async def children(self, snapshot: str) -> list[str]:
        """Return the clones that depend on a snapshot."""

    def qemu_name(self, image: str) -> str:
        """Return the file name under which QEMU's tools open an image or a snapshot."""

    # These take long. They may be cancelled, and then leave a partial image.

    async def copy(self, source: str, image: str) -> None:
        """Create an independent copy of an image or a snapshot."""

    async def upload(self, path: str, disk_format: str, image: str) -> None:
        """Write a file's content into an empty image."""

    async def export(self, image: str, path: str) -> None:
        """Copy an image to a new raw file, with its holes."""

    async def back_up(self, snapshot: str, since: str, path: str) -> None:
        """Copy a snapshot to a new qcow2 file at ``path``.

        If ``since`` names an earlier snapshot, copy only the changes between the two.
        """

    async def flatten(self, image: str) -> None:
        """Make a clone independent of its parent. A guest may be writing."""

    async def overwrite(self, image: str, snapshot: str) -> None:
        """Give an image the content and size of another image's snapshot."""

    async def roll_back(self, snapshot: str) -> None:
        """Give the image the snapshot's content and size."""

    async def remove(self, image: str) -> None:
        """Delete an image that has no snapshots, or finish its interrupted deletion.

        Raises ``Unavailable`` while a client has the image open.
        """

    # An address is ``IP:0/NONCE`` for one client, and ``IP:0/0`` for all clients on a host.

    async def blocklist(self) -> dict[str, int]:
        """Return the seconds until each entry of the blocklist expires, by address."""

    async def block(self, address: str, seconds: int) -> None:
        """Add an address to the blocklist for ``seconds``. An existing entry keeps its expiry."""

    async def unblock(self, address: str) -> None: ...

    async def provide_secret(self) -> None:
        """Store the Ceph user's key as a libvirt secret, unless an administrator has defined it."""


class Clusters(Protocol):
    def __call__(self, ceph: Ceph, lock: Lock | None = None) -> Cluster:
        """Return a client for the cluster with these settings. Its programs inherit ``lock``."""


class Converter(Protocol):
    async def __call__(self, exports: Sequence[str], path: str, lock: Lock) -> None:
        """Create a qcow2 file from the export of an image, and the diffs that follow it."""


CEPH = Facet[Clusters]("ceph", linux=f"{__package__}.linux")
EXPORTS = Facet[Converter]("rbd_exports", linux=f"{__package__}.exports")
