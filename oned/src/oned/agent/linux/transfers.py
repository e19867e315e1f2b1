"""Reads and writes large files: ``oned.agent.facets.transfers`` on a real host."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from contextlib import suppress

from oned.agent.facets.transfers import Transfers
from oned.agent.linux import files, remote


class _Transfers:
    async def size(self, path: str, host: str = "") -> int:
        """Return the length of a file in bytes."""
        if await remote.is_remote(host):
            return int(await remote.run(host, "stat", "-Lc", "%s", "--", path))
        return await files.in_thread(os.path.getsize, path)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        """Return up to ``length`` bytes from ``offset``; none if the file is missing."""
        return await files.in_thread(_read, path, offset, length)

    async def concatenate(self, path: str, parts: Sequence[bytes | str]) -> None:
        """Write the concatenation of ``parts`` to ``path``, not atomically.

        A ``str`` part is the path of a file to copy.
        """
        await files.in_thread(_concatenate, path, parts)


def _read(path: str, offset: int, length: int) -> bytes:
    """Return up to ``length`` bytes from ``offset``; none if the file is missing."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        return os.pread(file.fileno(), length, offset)
    return b""


def _concatenate(path: str, parts: Sequence[bytes | str]) -> None:
    """Write ``parts`` to a file. A part is bytes, or the path of a file to copy."""
    with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as target:
        for part in parts:
            if isinstance(part, bytes):
                target.write(part)
            else:
                with open(part, "rb") as source:
                    shutil.copyfileobj(source, target)


def facet() -> Transfers:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Transfers()
