"""Directory trees on simulated hosts."""

from dataclasses import dataclass
from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.facets.trees import Trees
from proof.sim.cloud.files import FileSystem
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Trees:
    system: SimSystem

    async def files(self, directory: str, host: str) -> list[str]:
        found = self._having(directory, host).walk(directory)
        return sorted(path.removeprefix(f"{directory}/") for path, _ in found)

    async def make_directory(self, path: str, host: str) -> None:
        self._having(dirname(path), host).make_directory(path)

    def _having(self, directory: str, host: str) -> FileSystem:
        files = self.system.host.peer(host).files
        if files.find(directory) is None:
            raise Failed(f"{directory}: No such file or directory")
        return files


def facet(system: SimSystem) -> Trees:
    return _Trees(system)
