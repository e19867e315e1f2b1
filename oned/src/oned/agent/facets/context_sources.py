"""The host interface that reads the files which a VM's CONTEXT/FILES lists for its context CD.

They are read from a storage host, or from the VM's former CD.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from oned.agent.protocol import Location
from oned.agent.system import Facet


class Entry(NamedTuple):
    """A file or directory in a listing.

    ``name`` is relative, and empty for the root. ``kind`` is f, d, or another type letter of
    find(1).
    """

    kind: str
    size: int
    name: str


class ContextSources(Protocol):
    async def real_paths(self, paths: Sequence[str], host: str) -> list[str]:
        """Resolve symbolic links and ``..``. The paths need not exist."""

    async def walk(self, root: Location, most: int) -> list[Entry]:
        """List up to ``most`` entries: ``root`` and all below it, without following links."""

    async def fetch(self, source: Location, target: str, most: int) -> None:
        """Copy up to ``most`` bytes of a file to ``target``.

        Raises ``Failed`` unless the opened file's real path is exactly that of ``source``.
        """

    async def extract(self, path: str, offset: int, size: int, target: str) -> None:
        """Copy ``size`` bytes from ``offset`` of the file ``path`` to the new file ``target``."""


CONTEXT_SOURCES = Facet[ContextSources]("context_sources")
