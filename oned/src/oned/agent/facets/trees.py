"""Primitives for directory trees, on this host or another."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Trees(Protocol):
    async def files(self, directory: str, host: str) -> list[str]:
        """List the files and links at any depth, as sorted relative paths. Fails if unreadable."""

    async def make_directory(self, path: str, host: str) -> None:
        """Create a directory in an existing parent, unless it exists. The caller syncs."""


TREES = Facet[Trees]("trees")
