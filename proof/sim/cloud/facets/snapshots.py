"""Live resizing, freezes and system snapshots of a simulated guest."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from oned.agent.facets.snapshots import Snapshots
from oned.agent.system import Lock
from proof.sim.cloud import lvm
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.facets.disk_files import without
from proof.sim.cloud.files import DiskImage, Internal
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem


@dataclass(frozen=True)
class _Snapshots:
    system: SimSystem
    host: Hypervisor

    async def resize_drive(self, uuid: str, device: str, size_mb: int, lock: Lock) -> None:
        domain = self.host.domains.get(uuid)
        if isinstance(file := domain and domain.disks.get(device), lvm.Volume | lvm.StandIn):
            # QEMU cannot grow a block device. It only tells the guest.
            await self._edit("blockresize", uuid, lambda it: it, lock, device)
            lvm.show_to_guest(self.host.files, file, size_mb)
            return
        await self._edit("blockresize", uuid, lambda it: replace(it, size_mb=size_mb), lock, device)

    async def freeze(self, uuid: str, lock: Lock) -> None:  # noqa: ARG002
        (await self._reach("domfsfreeze", uuid)).is_frozen = True

    async def thaw(self, uuid: str, lock: Lock) -> None:  # noqa: ARG002
        (await self._reach("domfsthaw", uuid)).is_frozen = False

    async def definition(self, uuid: str) -> str:
        return (await self._reach("dumpxml", uuid)).xml

    async def create(self, uuid: str, name: str, lock: Lock) -> None:
        time = int(self.system.now())

        def add(disk: DiskImage) -> DiskImage:
            return replace(disk, internal=(*disk.internal, Internal(name, time, disk.writes)))

        await self._edit("snapshot-create", uuid, add, lock)

    async def revert(self, uuid: str, name: str, xml: str, lock: Lock) -> None:  # noqa: ARG002
        def load(disk: DiskImage) -> DiskImage:
            assert not disk.checkpoints, "QEMU would exit: Device has active dirty bitmaps"
            (snapshot,) = (it for it in disk.internal if it.name == name)
            return replace(disk, writes=snapshot.writes)

        await self._edit("snapshot-revert", uuid, load, lock)

    async def delete(self, uuid: str, name: str, xml: str, lock: Lock) -> None:  # noqa: ARG002
        await self._edit("snapshot-delete", uuid, lambda it: without(it, name), lock)

    async def forget(self, uuid: str, name: str, lock: Lock) -> None:  # noqa: ARG002
        await self.system.step("run virsh snapshot-delete --metadata")
        self.host.require_libvirt()

    async def _reach(self, command: str, uuid: str) -> Domain:
        await self.system.step(f"run virsh {command}")
        self.host.require_libvirt()
        return self.host.domain(uuid)

    async def _edit(
        self,
        command: str,
        uuid: str,
        change: Callable[[DiskImage], DiskImage],
        lock: Lock,
        device: str = "",
    ) -> None:
        def write() -> None:
            domain = self.host.domain(uuid)
            if self.host.health.copies_fail:
                self.host.fail("No space left on device")
            for target, file in domain.disks.items():
                assert isinstance(file.content, DiskImage)
                if device in ("", target):
                    file.content = file.synced = change(file.content)
            self.host.events.append((command, domain.name))
            self.host.run_guest(domain)

        await self.system.virsh(command, COMMAND_SECONDS, write, lock)


def facet(system: SimSystem) -> Snapshots:
    return _Snapshots(system, system.host)
