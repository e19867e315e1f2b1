"""A disk that is a file in its VM's directory."""

from __future__ import annotations

from oned.agent import files
from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Machine
from oned.agent.storage.interface import Store


class FileVolume:
    def __init__(self, attempt: Attempt, machine: Machine, disk: Disk, store: Store) -> None:
        self._attempt, self._machine, self._disk, self._store = attempt, machine, disk, store

    async def create(self) -> None:
        await self._store.create(self._disk)

    async def set_aside(self) -> None:
        attempt, name = self._attempt, self._disk["name"]
        await self._store.require()
        if name in await attempt.system.names(self._machine["directory"]):
            path = self._store.path(name)
            await require_closed(attempt, path)
            await attempt.check()
            await files.rename(attempt.system, path, f"{path}.stale-{attempt.unique_name()}")

    async def delete(self) -> None:
        await self._store.delete(self._disk["name"])


async def require_closed(attempt: Attempt, path: str) -> None:
    if await attempt.system.facet(VOLUMES).is_in_use(path):
        raise Failed(f"{path} is in use by a guest. Power the VM off, and try again")
