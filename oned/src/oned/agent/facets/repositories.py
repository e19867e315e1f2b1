"""The host interface for backups in a restic repository, or in a directory that rsync fills."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, Optional, Protocol

from oned.agent.protocol import Space
from oned.agent.protocol.repositories import Repository
from oned.agent.system import Facet, Lock


class StoredFile(NamedTuple):
    """A file's size in bytes, and when it was written, in seconds since the epoch."""

    size: int
    modified: int


class Archive(Protocol):
    """A client for one repository.

    A backup is a set of files that is stored atomically, and never changes. Each method may be
    cancelled, and raises ``Unavailable`` while the repository is locked.
    """

    async def space(self) -> Space:
        """Return the total, used and free space of the repository's storage."""

    async def directories(self) -> list[str]:
        """Return the names of the repositories in a backup datastore.

        This client must have been opened on the datastore's top directory.
        """

    async def labels(self) -> dict[str, str]:
        """Return a map from the source of each complete backup to its label.

        OpenNebula's backups have no label.
        """

    async def store(self, directory: str, label: str, vm: int) -> str:
        """Store the files of a local directory as a new backup, and return its source."""

    async def sync(self) -> None:
        """Flush the repository's complete backups to disk.

        This covers a backup whose upload was interrupted just before its own flush.
        """

    async def names(self, source: str) -> list[str]:
        """List the files of a backup."""

    async def stat(self, source: str) -> dict[str, StoredFile]:
        """Describe the files of a backup, by name."""

    async def read(self, source: str, name: str) -> str:
        """Return the text of a small file."""

    async def fetch(self, source: str, name: str, path: str) -> str:
        """Make the file ``name`` of a backup available on this host, and return its local path.

        The file is copied to ``path``, unless it can be read where it is.
        """

    async def delete(self, sources: Sequence[str]) -> None:
        """Delete backups and free their space. Missing ones are skipped."""

    async def discard(self, label: str) -> None:
        """Clean up after a ``store`` on this host that was interrupted."""


Archives = Callable[[Repository, Optional[Lock]], Archive]

REPOSITORIES = Facet[Archives]("repositories")
