"""Primitives for files that are too large to hold in memory."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from oned.agent.system import Facet


class Transfers(Protocol):
    async def size(self, path: str, host: str = "") -> int:
        """Return the length of a file in bytes."""

    async def read(self, path: str, offset: int, length: int) -> bytes:
        """Return up to ``length`` bytes from ``offset``; none if the file is missing."""

    async def concatenate(self, path: str, parts: Sequence[bytes | str]) -> None:
        """Write the concatenation of ``parts`` to ``path``, not atomically.

        A ``str`` part is the path of a file to copy.
        """


TRANSFERS: Facet[Transfers] = Facet("transfers")
