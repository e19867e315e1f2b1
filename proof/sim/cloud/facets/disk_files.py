"""qemu-img on a simulated host. A thin clone has all its data, and only claims a backing file."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from oned.agent.facets.disk_files import DiskFiles, FileInfo
from oned.agent.system import Lock
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path


def without(disk: DiskImage, name: str) -> DiskImage:
    return replace(disk, internal=tuple(it for it in disk.internal if it.name != name))


@dataclass(frozen=True)
class _DiskFiles:
    system: SimSystem

    async def describe(self, path: str, disk_format: str) -> FileInfo:  # noqa: ARG002
        disk = self.system.disk(path)
        internal = {it.name: it.time for it in disk.internal}
        return FileInfo(disk.size_mb, "/image" if disk.external else "", internal)

    async def create_like(self, source: str, path: str, disk_format: str, lock: Lock) -> None:
        await self.system.create_disk(path, disk_format, self.system.disk(source).size_mb, "", lock)

    async def convert(self, source: str, path: str, backing: str, lock: Lock) -> None:
        copy = replace(self.system.disk(source), external=bool(backing), internal=())
        await self.system.fill({"host": "", "path": path}, copy, lock_path(lock))

    async def resize(self, path: str, disk_format: str, size_mb: int, lock: Lock) -> None:  # noqa: ARG002
        await self._edit(path, lambda disk: replace(disk, size_mb=size_mb), lock)

    async def allocate(self, path: str, disk_format: str, lock: Lock, *, is_open: bool) -> None:  # noqa: ARG002
        """Simulated files take no space."""
        await self.system.step(f"allocate {path}")

    async def delete_internal(self, path: str, name: str, lock: Lock) -> None:
        await self._edit(path, lambda disk: without(disk, name), lock)

    async def _edit(self, path: str, change: Callable[[DiskImage], DiskImage], lock: Lock) -> None:
        host = self.system.host

        def write() -> None:
            host.require_unlocked([file := host.files.open(path)])
            if host.health.copies_fail:
                host.fail(f"{path}: No space left on device")
            file.content = file.synced = change(self.system.disk(path))

        await self.system.step(f"run qemu-img on {path}")
        host.observer.acts(host, "change", path)
        await host.run_program(COMMAND_SECONDS, write, lock_path(lock))


def facet(system: SimSystem) -> DiskFiles:
    return _DiskFiles(system)
