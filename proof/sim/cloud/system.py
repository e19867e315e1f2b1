"""The ``System`` of ``oned.agent`` on a simulated host: one for each agent process."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from importlib import import_module
from posixpath import normpath
from typing import cast

from oned.agent.errors import Failed, Unavailable
from oned.agent.protocol import Location, Reading, Report, Space
from oned.agent.system import Facet, ImageInfo, Lock, Signal, Storage
from oned.controller.drivers.dummy import INVENTORY
from proof.sim.clock import WALL_START
from proof.sim.cloud.files import Content, DiskImage, Link
from proof.sim.cloud.hypervisor import CORES, HOME, MEMORY_KB, USED_MEMORY_KB, Hypervisor

STEP_SECONDS = 0.002
"""The longest that a sync, a rename or a removal takes."""

COMMAND_SECONDS = 0.04
"""About what a short program takes, such as virsh."""


@dataclass(frozen=True, slots=True)
class _Lock:
    path: str
    process: SimSystem

    def release(self) -> None:
        self.process.host.locks.get(self.path, set()).discard(self.process)


def lock_path(lock: Lock) -> str:
    assert isinstance(lock, _Lock)
    return lock.path


class SimSystem:
    """Reads and buffered writes take no time. Anything can happen before each other step."""

    home = HOME

    def __init__(self, host: Hypervisor) -> None:
        self.host = host

    def facet[T](self, facet: Facet[T]) -> T:
        return cast("T", import_module(f"proof.sim.cloud.facets.{facet.name}").facet(self))

    def now(self) -> float:
        return WALL_START + self.host.loop.time()

    async def try_lock(self, path: str) -> Lock | None:
        if self.host.locks.get(path):
            return None
        self.host.locks[path] = {self}
        return _Lock(path, self)

    async def step(self, what: str, seconds: float = STEP_SECONDS) -> None:
        self.host.observer.step(self.host, what)
        await asyncio.sleep(seconds * self.host.chance.uniform(0.8, 1))

    # --- files -----------------------------------------------------------------------

    async def read(self, path: str) -> bytes | None:
        content = self.host.files.read(path)
        return repr(content).encode() if isinstance(content, DiskImage) else content

    async def write(self, path: str, content: bytes) -> None:
        self.host.files.write(path, content)
        self.host.observer.changed(path)

    async def exists(self, path: str, host: str = "") -> bool:
        return self.host.peer(host).files.find(path) is not None

    async def names(self, directory: str, host: str = "") -> list[str]:
        await self.host.peer(host).reach(directory)
        return self.host.peer(host).files.names(directory)

    async def make_directory(self, path: str) -> None:
        self.host.files.make_directory(path)

    async def sync(self, path: str, host: str = "") -> None:
        await self.step(f"sync {path}")
        self.host.peer(host).files.sync(path)
        self.host.observer.changed(path)

    async def rename(self, path: str, target: str, host: str = "") -> None:
        await self.step(f"rename to {target}")
        self.host.peer(host).files.rename(path, target)
        self.host.observer.acts(self.host, "remove", path)
        self.host.observer.acts(self.host, "replace", target)
        self.host.observer.changed(target)

    async def remove(self, path: str, host: str = "") -> None:
        if await self.exists(path, host):
            await self.step(f"remove {path}")
            self.host.peer(host).files.remove(path)
            self.host.observer.acts(self.host, "remove", path)
            self.host.observer.changed(path)

    async def real_path(self, path: str) -> str:
        await self.host.reach(path)
        content = self.host.files.read(path)
        return normpath(content.decode() if isinstance(content, Link) else path)

    real_user_path = real_path

    async def space(self, directory: str) -> Space:
        await self.host.reach(directory)
        free_mb = self.host.health.free_mb
        return Space(total_mb=100_000, used_mb=100_000 - free_mb, free_mb=free_mb)

    # --- disks -----------------------------------------------------------------------

    async def copy(self, source: Location, target: Location, lock: Lock) -> None:
        content = self.host.peer(source["host"]).files.open(source["path"]).content
        await self.fill(target, content, lock_path(lock))
        self.host.peer(source["host"])  # it may have gone meanwhile

    async def create_disk(
        self,
        path: str,
        disk_format: str,
        size_mb: int,
        filesystem: str,  # noqa: ARG002
        lock: Lock,
    ) -> None:
        await self.fill(
            {"host": "", "path": path}, DiskImage(disk_format, size_mb), lock_path(lock)
        )

    async def grow_disk(self, path: str, disk_format: str, size_mb: int, lock: Lock) -> None:  # noqa: ARG002
        disk = self.disk(path)
        self.host.files.write(path, replace(disk, size_mb=max(size_mb, disk.size_mb)))

    async def examine(
        self, source: str, safe_addresses: Sequence[str], reading: Reading
    ) -> ImageInfo:
        del safe_addresses, reading
        disk = self.disk(source)
        return ImageInfo(disk.format, disk.size_mb, disk.external)

    async def fetch(
        self,
        source: str,
        target: str,
        limit_mb: int,  # noqa: ARG002
        safe_addresses: Sequence[str],
        reading: Reading,
    ) -> ImageInfo:
        await self.fill({"host": "", "path": target}, self.disk(source))
        return await self.examine(source, safe_addresses, reading)

    def disk(self, path: str, host: str = "") -> DiskImage:
        content = self.host.peer(host).files.read(path)
        if not isinstance(content, DiskImage):
            raise Failed(f"{path}: No such file or directory")
        return content

    async def fill(self, target: Location, content: Content, lock: str = "") -> None:
        host, receiver = self.host, self.host.peer(target["host"])
        file = receiver.files.write(target["path"], DiskImage(complete=False))
        boots = receiver.boots
        host.observer.changed(target["path"])

        def finish() -> None:
            if receiver.boots != boots or not host.reaches(receiver):
                raise Unavailable(f"Connection to {receiver.name} closed")
            if host.health.copies_fail:
                host.fail(f"{target['path']}: No space left on device")
            file.content = content

        host.observer.step(host, f"fill {target['path']}")
        await host.run_program(host.health.copy_seconds, finish, lock)

    # --- libvirt ---------------------------------------------------------------------

    async def domains(self) -> dict[str, str]:
        self.host.require_libvirt()
        found = {domain.name: uuid for uuid, domain in self.host.domains.items()}
        await self.step("list domains", COMMAND_SECONDS)
        return found

    async def halted_domains(self, uuid: str = "") -> dict[str, str]:  # noqa: ARG002
        self.host.require_libvirt()
        return {self.host.domains[it].name: state for it, state in self.host.halted.items()}

    async def resume_domain(self, uuid: str, state: str) -> None:  # noqa: ARG002
        await self.step("run virsh resume", COMMAND_SECONDS)
        self.host.require_libvirt()
        self.host.resume(uuid)

    async def domains_version(self) -> int | None:
        return len(self.host.events) + self.host.halts_and_resumes

    async def start_domain(
        self,
        xml: str,
        lock: Lock,
        *,
        validate: bool = False,  # noqa: ARG002
        paused: bool = False,
    ) -> None:
        seconds = self.host.health.start_seconds
        await self.virsh("start", seconds, lambda: self.host.start(xml, paused=paused), lock)

    async def signal_domain(self, uuid: str, signal: Signal, lock: Lock) -> None:
        await self.virsh(signal, COMMAND_SECONDS, lambda: self.host.signal(uuid, signal), lock)

    async def virsh(
        self, verb: str, seconds: float, effect: Callable[[], None], lock: Lock
    ) -> None:
        await self.step(f"run virsh {verb}")
        self.host.require_libvirt()
        self.host.observer.acts(self.host, verb, "")
        self.host.observer.step(self.host, f"wait for virsh {verb}")
        await self.host.run_program(seconds, effect, lock_path(lock))
        self.host.require_libvirt()  # it may go down between the effect and its answer

    # --- the host --------------------------------------------------------------------

    async def check_storage(self, datastores: str) -> Storage:
        return Storage(await self.space(datastores), [], [])

    async def describe(self, hypervisor: str, *, is_first: bool) -> Report:  # noqa: ARG002
        return Report(
            total_cpu=100 * CORES,
            used_cpu=self.host.chance.randrange(100 * CORES),
            total_memory_kb=MEMORY_KB,
            used_memory_kb=USED_MEMORY_KB,
            space=Space(total_mb=0, used_mb=0, free_mb=0),
            attributes={"ARCH": "x86_64", "HOSTNAME": self.host.name, "HYPERVISOR": hypervisor},
            boot_id=str(self.host.boots),
            inventory=INVENTORY,
            domains=None,
            directories=[],
            problems=[],
            warnings=[],
        )
