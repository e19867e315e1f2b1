"""Live migration and disk mirrors on a simulated host."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from posixpath import dirname

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.migrations import ARRIVED, Drive, Migrations, Peer, Progress, Transfer
from oned.agent.linux.apparmor import reopens_mirror
from oned.agent.protocol import Location
from oned.agent.protocol.disks import MB
from oned.agent.system import Lock
from proof.sim.cloud.domain import Domain, Mirror, attribute, target_of
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path
from proof.sim.cloud.transfer import PHASE_SECONDS, LiveTransfer


class _Peer:
    def __init__(self, system: SimSystem, name: str) -> None:
        self._system, self._name = system, name
        self._boots = system.host.peer(name).boots

    async def reach(self, what: str) -> Hypervisor:
        await self._system.step(f"{what} {self._name}")
        host = self._system.host.peer(self._name)
        host.require_libvirt()
        if host.boots != self._boots:
            raise Unavailable(f"Connection to {self._name} closed")
        return host

    async def has_arrived(self, uuid: str) -> bool:
        return (await self.reach("query")).halted.get(uuid) == ARRIVED

    async def resume(self, uuid: str) -> None:
        host = await self.reach("resume the guest on")
        with suppress(Failed):
            host.resume(uuid)
        await self.reach("read the answer of")


@dataclass(frozen=True)
class _Migrations:
    system: SimSystem
    host: Hypervisor

    def _domain(self, uuid: str) -> Domain:
        self.host.require_libvirt()
        return self.host.domain(uuid)

    @asynccontextmanager
    async def connect(self, host: str) -> AsyncIterator[Peer]:
        peer = _Peer(self.system, host)
        await peer.reach("connect to")
        yield peer

    async def migrate(self, transfer: Transfer, lock: Lock) -> None:
        await self.system.step("run virsh migrate")
        self.host.require_libvirt()
        self.host.observer.acts(self.host, "migrate", "")
        await self.host.run_detached(LiveTransfer(self.host, transfer).run, lock_path(lock))

    async def wait_until_exited(self, uuid: str) -> None:
        while uuid in self.host.domains:  # noqa: ASYNC110 (in simulated time)
            await asyncio.sleep(PHASE_SECONDS / 2)

    async def progress(self, uuid: str) -> Progress | None:
        self.host.require_libvirt()
        if (domain := self.host.domains.get(uuid)) and (job := domain.migration):
            return Progress(job.passes * MB, MB, 2 * MB, job.passes, min(30 * job.passes, 99))
        return None

    async def abort(self, uuid: str) -> None:
        await self.system.step("run virsh domjobabort", COMMAND_SECONDS)
        if (job := self._domain(uuid).migration) is None:
            raise Failed("Requested operation is not valid: no job is active on the domain")
        job.is_aborted = True

    async def state(self, uuid: str) -> str:
        return self.host.halted.get(self._domain(uuid).uuid, "running (booted)")

    async def create_blank(self, like: Location, path: str, disk_format: str, lock: Lock) -> None:
        content = self.host.peer(like["host"]).files.open(like["path"]).content
        size_mb = content.size_mb if isinstance(content, DiskImage) else 1
        await self.system.create_disk(path, disk_format, size_mb, "", lock)

    async def drives(self, uuid: str) -> dict[str, Drive]:
        domain, found = self._domain(uuid), {}
        for disk in domain.devices.iterfind("disk"):
            drive = Drive(attribute(disk, "source", "file"))
            if mirror := domain.mirrors.get(target_of(disk)):
                drive = Drive(drive.path, Progress(MB, MB, 2 * MB), mirror.is_in_sync)
            found[target_of(disk)] = drive._replace(ends_first=reopens_mirror(disk))
        return found

    async def start_mirror(
        self,
        uuid: str,
        device: str,
        path: str,
        disk_format: str,
        lock: Lock,
        *,
        may_lag: bool = False,  # noqa: ARG002 (simulated hosts have a recent libvirt)
    ) -> None:
        host = self.host

        def catch_up(domain: Domain, mirror: Mirror) -> None:
            if not host.has(domain) or domain.mirrors.get(device) is not mirror:
                return
            host.run_guest(domain)
            if host.health.copies_fail:
                host.observer.failed()
                del domain.mirrors[device]
            else:
                path = attribute(domain.device(device), "source", "file")
                source = host.files.open(path) if path else domain.disks[device]
                mirror.file.content, mirror.is_in_sync = source.content, True

        def start() -> None:
            domain = host.domain(uuid)
            if device in domain.mirrors:
                raise Failed(f"disk '{device}' already in active block job")
            mirror = domain.mirrors[device] = Mirror(path, host.files.open(path))
            mirror.file.content, mirror.file.is_mirror = DiskImage(disk_format), True
            host.loop.call_later(host.health.copy_seconds, catch_up, domain, mirror)

        await self.system.virsh("blockcopy", COMMAND_SECONDS, start, lock)

    async def end_mirror(self, uuid: str, device: str, lock: Lock, *, pivot: bool) -> None:
        def end() -> None:
            domain = self.host.domain(uuid)
            mirror = domain.mirrors.get(device)
            if mirror is None or (pivot and not mirror.is_in_sync):
                raise Failed(f"disk '{device}' has no block job that is ready")
            # As under AppArmor.
            assert mirror.is_granted or not reopens_mirror(domain.device(device))
            del domain.mirrors[device]
            for other in domain.mirrors.values():
                other.is_granted = False
            if pivot:
                disk = domain.device(device)
                next(disk.iter("source")).set("file", mirror.path)
                domain.disks |= domain.open(disk)
            self.host.run_guest(domain)

        await self.system.virsh("blockjob", COMMAND_SECONDS, end, lock)

    async def renew_access(self, uuid: str, lock: Lock) -> None:
        def require_domain() -> None:
            self.host.domain(uuid)

        await self.system.virsh("blockcopy", COMMAND_SECONDS, require_domain, lock)

    async def relocate_checkpoint(self, path: str, former: str, port: int, lock: Lock) -> None:  # noqa: ARG002
        def edit() -> None:
            saved, file = self.system.disk(path), self.host.files.open(path)
            xml = saved.xml.replace(f"{former}/", f"{dirname(path)}/")
            file.content = file.synced = replace(saved, xml=xml)

        await self.system.virsh("save-image-define", COMMAND_SECONDS, edit, lock)


def facet(system: SimSystem) -> Migrations:
    return _Migrations(system, system.host)
