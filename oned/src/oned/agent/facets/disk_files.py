"""The host interface that inspects, copies and resizes disk files.

The format is always given, and never probed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from oned.agent.system import Facet, Lock


class FileInfo(NamedTuple):
    """The header of a disk file.

    Attributes:
        backing: the absolute path of its backing file; empty without one.
        internal: the Unix time of each internal snapshot, by name.
        with_memory: those of them that hold a guest's memory.
    """

    size_mb: int
    backing: str
    internal: Mapping[str, int]
    with_memory: tuple[str, ...] = ()


class DiskFiles(Protocol):
    async def describe(self, path: str, disk_format: str) -> FileInfo:
        """Return a disk's size, backing file and internal snapshots. A guest may have it open."""

    async def create_like(self, source: str, path: str, disk_format: str, lock: Lock) -> None:
        """Create an empty file with the exact size and the backing file of another one."""

    async def convert(self, source: str, path: str, backing: str, lock: Lock) -> None:
        """Copy the qcow2 file ``source`` to ``path``, without its internal snapshots.

        ``backing`` is the source's backing file, for the copy to share, or "" for a standalone
        copy.
        """

    async def resize(self, path: str, disk_format: str, size_mb: int, lock: Lock) -> None:
        """Grow a file that no guest has open."""

    async def allocate(self, path: str, disk_format: str, lock: Lock, *, is_open: bool) -> None:
        """Preallocate the space for a disk file's full virtual size, without changing its data.

        ``is_open`` means that a guest has the file open. The call is safe to cancel.
        """

    async def delete_internal(self, path: str, name: str, lock: Lock) -> None:
        """Delete an internal snapshot of a qcow2 file that no guest has open."""


DISK_FILES = Facet[DiskFiles]("disk_files")
