"""Deadlines for reading directories that may be on a hanging mount.

A hard NFS mount blocks every system call while its server is away, and a thread in such a call
cannot be cancelled. So a read that hangs is left running, and is not repeated until it returns.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from oned.agent import timeout_factors
from oned.agent.errors import NotMounted, Stalled
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Space
from oned.agent.system import System

READ_SECONDS = 2.0
"""The default timeout of a read.

It is short enough for the first report after a reconnect to arrive before the host counts as lost.
"""
SPACE_SECONDS = 5.0
"""The timeout of a measurement. It is longer, because an API call fails without one."""

SHARED_MARKER = ".shared"
"""This file marks a datastore's directory as the shared one, rather than a bare mount point."""

T = TypeVar("T")


class Mounts:
    """Reads of the directories that an administrator has configured, never of a user's path."""

    def __init__(self, system: System) -> None:
        self.system = system
        self._reads: dict[tuple[str, str], tuple[asyncio.Future[Any], float]] = {}

    async def space(self, directory: str) -> Space:
        """Return the space of a directory's file system, or raise ``Stalled`` after a timeout.

        This also tests the mount, because statfs(2) is never cached.
        """
        return await self.read(self.system.space, directory, SPACE_SECONDS)

    async def require_shared(self, directory: str) -> None:
        """Raise ``Failed`` unless the datastore at ``directory`` is mounted, or has a ``.shared``
        marker file.

        Otherwise its files would end up on the host's own disk.
        """
        marker = f"{directory}/{SHARED_MARKER}"
        if await self.read(self.system.exists, marker, SPACE_SECONDS):
            return
        if not await self.read(self.system.facet(VOLUMES).is_mounted, directory, SPACE_SECONDS):
            raise NotMounted(
                f"{directory} is not mounted. Mount or link the shared storage there. If this host"
                f" exports it, or is the only one, run on it: mkdir -p {directory}; touch {marker}"
            )

    async def read(
        self, function: Callable[[str], Awaitable[T]], directory: str, seconds: float = READ_SECONDS
    ) -> T:
        """Return ``function(directory)``, or raise ``Stalled`` if it times out.

        ``seconds`` is scaled by the configured factor for mounts. If a function of the same name is
        already running for this directory, its result and deadline are shared instead.
        """
        key = (function.__name__, directory)
        now = asyncio.get_running_loop().time()

        def forget(ended: asyncio.Future[T]) -> None:
            """Unregister a finished read, and retrieve its exception so asyncio logs nothing."""
            del self._reads[key]
            if not ended.cancelled():
                ended.exception()  # Its callers may have given up.

        if key not in self._reads:
            seconds *= timeout_factors.FACTORS["mounts"]
            self._reads[key] = asyncio.ensure_future(function(directory)), now + seconds
            self._reads[key][0].add_done_callback(forget)
        task, deadline = self._reads[key]
        await asyncio.wait([task], timeout=max(deadline - now, 0))
        if not task.done():
            raise Stalled(
                f"{directory} does not answer: its mount may hang. To see which server or disk"
                " it needs, run on the host: findmnt"
            )
        result: T = task.result()
        return result
