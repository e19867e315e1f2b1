"""``oned.agent.facets.transfers`` on a real host."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from contextlib import suppress

from oned.agent.facets.transfers import Transfers
from oned.agent.linux import files, remote


class _Transfers:
    async def size(self, path: str, host: str = "") -> int:
        if await remote.is_remote(host):
            return int(await remote.run(host, "stat", "-Lc", "%s", "--", path))
        return await files.in_thread(os.path.getsize, path)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        return await files.in_thread(_read, path, offset, length)

    async def concatenate(self, path: str, parts: Sequence[bytes | str]) -> None:
        await files.in_thread(_concatenate, path, parts)


def _read(path: str, offset: int, length: int) -> bytes:
    with suppress(FileNotFoundError), open(path, "rb") as file:
        return os.pread(file.fileno(), length, offset)
    return b""


def _concatenate(path: str, parts: Sequence[bytes | str]) -> None:
    with open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as target:
        for part in parts:
            if isinstance(part, bytes):
                target.write(part)
            else:
                with open(part, "rb") as source:
                    shutil.copyfileobj(source, target)


def facet() -> Transfers:
    return _Transfers()
