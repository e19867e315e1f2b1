"""Saving and restoring a guest's memory on a simulated host."""

from dataclasses import dataclass

from oned.agent.errors import Failed
from oned.agent.facets.checkpoints import Checkpoints
from oned.agent.system import Lock
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Checkpoints:
    system: SimSystem

    async def save(self, uuid: str, path: str, lock: Lock) -> None:
        host = self.system.host

        def write() -> None:
            domain, file = host.domain(uuid), host.files.open(path)
            if host.health.copies_fail:
                host.fail(f"{path}: No space left on device")
            host.stop(domain)
            writes = () if domain.counter is None else (domain.counter,)
            file.content = DiskImage(writes=writes, xml=domain.xml)

        await self.system.virsh("save", host.health.copy_seconds, write, lock)

    async def is_complete(self, path: str) -> bool:
        content = self.system.host.files.open(path).content
        return isinstance(content, DiskImage) and content.complete

    async def restore(self, path: str, lock: Lock) -> None:
        host = self.system.host

        def read() -> None:
            saved = self.system.disk(path)
            if not saved.complete:
                raise Failed("operation failed: save image is incomplete")
            host.add(Domain(saved.xml, host.files, *saved.writes), "paused (user)")

        await self.system.virsh("restore", host.health.start_seconds, read, lock)

    async def set_clock(self, uuid: str) -> None:
        """Simulated guests have no clock."""


def facet(system: SimSystem) -> Checkpoints:
    return _Checkpoints(system)
