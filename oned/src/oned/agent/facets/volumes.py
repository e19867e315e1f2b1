"""Primitives for volumes on shared storage."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class Volumes(Protocol):
    async def create_overlay(self, path: str, base: str, size_mb: int, lock: Lock) -> None:
        """Create a qcow2 file of at least this size on a qcow2 backing file. May be cancelled."""

    async def link(self, path: str, target: str) -> None:
        """Create a symbolic link at ``path``."""

    async def is_link(self, path: str) -> bool:
        """Return True if ``path`` is a symbolic link.

        Its target is not accessed, because that mount may hang.
        """

    async def is_in_use(self, path: str) -> bool:
        """Whether QEMU on any host has locked this file. False for a link or a missing file."""

    async def has_writer(self, path: str) -> bool:
        """Return True if QEMU on any host has locked this file for writing.

        Readers of a CD-ROM or a backing file do not count.
        """

    async def is_mounted(self, directory: str) -> bool:
        """Whether a datastore is on a network file system, or on a mount of its own."""


VOLUMES = Facet[Volumes]("volumes")
