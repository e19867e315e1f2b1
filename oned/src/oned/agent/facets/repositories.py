"""The host interface for backups in a restic repository, or in a directory that rsync fills.

A backup's *label* is chosen before it is stored, and its *source* is the repository's name for it.
"""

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
        """List the repositories of a datastore. This archive must be that of its top directory."""

    async def labels(self) -> dict[str, str]:
        """Return the label of each complete backup, by source. OpenNebula's have none."""

    async def store(self, directory: str, label: str, vm: int) -> str:
        """Store the files of a local directory as a new backup, and return its source."""

    async def sync(self) -> None:
        """Make all listed backups durable, also one whose ``store`` was interrupted at its end."""

    async def names(self, source: str) -> list[str]:
        """List the files of a backup."""

    async def stat(self, source: str) -> dict[str, StoredFile]:
        """Describe the files of a backup, by name."""

    async def read(self, source: str, name: str) -> str:
        """Return the text of a small file."""

    async def fetch(self, source: str, name: str, path: str) -> str:
        """Copy a backup's file to ``path`` and return that, or return a path that needs no copy."""

    async def delete(self, sources: Sequence[str]) -> None:
        """Delete backups and free their space. Missing ones are skipped."""

    async def discard(self, label: str) -> None:
        """Clean up after a ``store`` on this host that was interrupted."""


Archives = Callable[[Repository, Optional[Lock]], Archive]

REPOSITORIES = Facet[Archives]("repositories")
