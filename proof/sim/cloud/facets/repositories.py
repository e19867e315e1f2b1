"""A backup datastore on a simulated host, laid out as rsync's."""

from collections.abc import Sequence
from functools import partial

from oned.agent.facets.repositories import Archives, StoredFile
from oned.agent.protocol import Space
from oned.agent.protocol.repositories import Repository
from oned.agent.system import Lock
from proof.sim.cloud.files import FileSystem
from proof.sim.cloud.system import SimSystem


class _Archive:
    def __init__(self, system: SimSystem, repository: Repository, _lock: Lock | None) -> None:
        self._system, self._host, self._path = system, repository["host"], repository["path"]

    @property
    def _files(self) -> FileSystem:
        return self._system.host.peer(self._host).files

    async def space(self) -> Space:
        return await self._system.space(self._path)

    async def directories(self) -> list[str]:
        return self._files.names(self._path)

    async def stat(self, source: str) -> dict[str, StoredFile]:
        """Simulated files have neither a size nor a date."""
        return dict.fromkeys(await self.names(source), StoredFile(1, 0))

    async def labels(self) -> dict[str, str]:
        return {name: name for name in self._files.names(self._path) if "." not in name}

    async def store(self, directory: str, label: str, vm: int) -> str:  # noqa: ARG002
        partial_path, own = f"{self._path}/{label}.part", self._system.host.files
        self._files.make_directory(partial_path)
        for name, content in [
            (it, own.open(f"{directory}/{it}").content) for it in own.names(directory)
        ]:
            await self._system.fill({"host": self._host, "path": f"{partial_path}/{name}"}, content)
            self._files.sync(f"{partial_path}/{name}")
        await self._system.sync(partial_path, self._host)
        await self._system.rename(partial_path, f"{self._path}/{label}", self._host)
        return label

    async def sync(self) -> None:
        await self._system.sync(self._path, self._host)

    async def names(self, source: str) -> list[str]:
        return self._files.names(f"{self._path}/{source}")

    async def read(self, source: str, name: str) -> str:
        content = self._files.open(f"{self._path}/{source}/{name}").content
        assert isinstance(content, bytes)
        return content.decode()

    async def fetch(self, source: str, name: str, path: str) -> str:
        content = self._files.open(f"{self._path}/{source}/{name}").content
        await self._system.fill({"host": "", "path": path}, content)
        return path

    async def delete(self, sources: Sequence[str]) -> None:
        for source in sources:
            await self._system.remove(f"{self._path}/{source}", self._host)
        if self._files.find(self._path):
            await self.sync()

    async def discard(self, label: str) -> None:
        await self.delete([f"{label}.part"])


def facet(system: SimSystem) -> Archives:
    return partial(_Archive, system)
