"""Checkpoints and copies of disks on a simulated host. A checkpoint is a position in the writes."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from oned.agent.errors import Failed
from oned.agent.facets.backups import DiskBackups, DiskFile
from oned.agent.facets.migrations import Progress
from oned.agent.protocol import Location
from oned.agent.system import Lock
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.files import DiskImage, File
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path


def joined(chain: Sequence[DiskImage]) -> DiskImage:
    return DiskImage("qcow2", chain[-1].size_mb, writes=sum((it.writes for it in chain), ()))


def changes(disk: DiskImage, start: int) -> DiskImage:
    return DiskImage("qcow2", disk.size_mb, writes=disk.writes[start:], base=disk.writes[:start])


def _start(disk: DiskImage, since: str) -> int:
    if since and since not in dict(disk.checkpoints):
        raise Failed(f"missing or broken bitmap {since}")
    return dict(disk.checkpoints).get(since, 0)


def _marked(disk: DiskImage, name: str) -> DiskImage:
    if name in dict(disk.checkpoints):
        raise Failed(f"Bitmap already exists: {name}")
    return replace(disk, checkpoints=(*disk.checkpoints, (name, len(disk.writes))))


@dataclass(frozen=True)
class _Backups:
    system: SimSystem

    async def checkpoints(self, file: DiskFile) -> dict[str, bool] | None:
        if file.uuid:
            await self._reach("qemu-monitor-command", file.uuid)
        names = dict(self.system.disk(file.path).checkpoints)
        return dict.fromkeys(names, True) if file.format == "qcow2" else None

    async def add_checkpoint(self, path: str, name: str, lock: Lock) -> None:  # noqa: ARG002
        await self.system.step(f"add a bitmap to {path}")
        self._edit(path, lambda disk: _marked(disk, name))

    async def remove_checkpoint(self, file: DiskFile, name: str, lock: Lock) -> None:  # noqa: ARG002
        await self.system.step(f"remove a bitmap from {file.path}")
        self._edit(
            file.path,
            lambda it: replace(it, checkpoints=tuple(c for c in it.checkpoints if c[0] != name)),
        )

    async def export(
        self,
        disk: Location,
        disk_format: str,  # noqa: ARG002
        since: str,
        path: str,
        lock: Lock,
    ) -> None:
        now = self.system.disk(disk["path"])
        copy = changes(now, _start(now, since))
        await self.system.fill({"host": "", "path": path}, copy, lock_path(lock))

    async def start_job(
        self, copies: Mapping[DiskFile, str], since: str, checkpoint: str, lock: Lock
    ) -> None:
        host, (uuid,) = self.system.host, {file.uuid for file in copies}

        def end(domain: Domain, job: object, contents: dict[File, DiskImage]) -> None:
            if host.has(domain) and domain.backup is job:
                domain.backup, domain.has_backed_up = None, not host.health.copies_fail
                for file, content in contents.items() if domain.has_backed_up else ():
                    file.content = content

        def begin() -> None:
            domain, contents = host.domain(uuid), {}
            if domain.backup:
                raise Failed("cannot acquire state change lock")
            for file, path in copies.items():
                now, target = self.system.disk(file.path), DiskImage(complete=False)
                contents[host.files.write(path, target)] = changes(now, _start(now, since))
                if checkpoint:
                    self._edit(file.path, lambda disk: _marked(disk, checkpoint))
            domain.backup = job = object()
            host.loop.call_later(host.health.copy_seconds, end, domain, job, contents)
            host.run_guest(domain)

        await self.system.virsh("backup-begin", COMMAND_SECONDS, begin, lock)

    async def job(self, uuid: str) -> Progress | None:
        domain = await self._reach("domjobinfo", uuid)
        if not (domain.backup or domain.has_backed_up):
            self.system.host.fail("The copy has failed")
        return Progress(0, 1, 1) if domain.backup else None

    async def end_job(self, uuid: str, lock: Lock) -> None:  # noqa: ARG002
        domain = await self._reach("domjobabort", uuid)
        domain.backup, domain.has_backed_up = None, False

    async def pause(self, uuid: str, lock: Lock) -> None:
        host = self.system.host

        def halt() -> None:
            host.halt(host.domain(uuid).uuid, "paused (user)")

        await self.system.virsh("suspend", COMMAND_SECONDS, halt, lock)

    async def flatten(self, chain: Sequence[str], path: str, disk_format: str, lock: Lock) -> None:
        whole = replace(joined(list(map(self.system.disk, chain))), format=disk_format)
        await self.system.fill({"host": "", "path": path}, whole, lock_path(lock))

    async def overwrite(
        self,
        chain: Sequence[str],
        disk: Location,
        disk_format: str,  # noqa: ARG002
        lock: Lock,  # noqa: ARG002
    ) -> None:
        path, writes = disk["path"], joined(list(map(self.system.disk, chain))).writes
        self._edit(path, lambda it: replace(it, complete=False))
        await self.system.step(f"fill {path}", self.system.host.health.copy_seconds)
        if self.system.host.health.copies_fail:
            self.system.host.fail(f"{path}: No space left on device")
        self._edit(path, lambda it: replace(it, complete=True, writes=writes))

    def _edit(self, path: str, change: Callable[[DiskImage], DiskImage]) -> None:
        file = self.system.host.files.open(path)
        file.content = file.synced = change(self.system.disk(path))

    async def _reach(self, command: str, uuid: str) -> Domain:
        await self.system.step(f"run virsh {command}")
        self.system.host.require_libvirt()
        return self.system.host.domain(uuid)


def facet(system: SimSystem) -> DiskBackups:
    return _Backups(system)
