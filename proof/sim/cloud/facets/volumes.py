"""Overlays, links and image locks on a simulated host."""

from dataclasses import dataclass, replace

from oned.agent.facets.volumes import Volumes
from oned.agent.system import Lock
from proof.sim.cloud.files import DiskImage, Link
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Volumes:
    system: SimSystem

    async def create_overlay(self, path: str, base: str, size_mb: int, lock: Lock) -> None:
        files = self.system.host.files
        image = files.read(base)
        assert isinstance(image, DiskImage)
        await self.system.create_disk(path, "qcow2", size_mb, "", lock)
        files.write(path, replace(image, size_mb=max(size_mb, image.size_mb), external=True))

    async def link(self, path: str, target: str) -> None:
        self.system.host.files.write(path, Link(target.encode()))
        self.system.host.files.sync(path)

    async def is_link(self, path: str) -> bool:
        return isinstance(self.system.host.files.read(path), Link)

    async def is_in_use(self, path: str) -> bool:
        host = self.system.host
        file = host.files.find(path)
        return host.is_locked(file) or any(
            peer.files.find(source.attrib["file"]) is file
            for peer in host.peers.values()
            for domain in peer.domains.values()
            for source in domain.devices.iterfind("disk/backingStore/source")
        )

    async def has_writer(self, path: str) -> bool:
        return self.system.host.is_locked(self.system.host.files.find(path))

    async def is_mounted(self, directory: str) -> bool:
        host = self.system.host
        node = host.files.find(directory)
        others = (peer for peer in host.peers.values() if peer is not host)
        return node is not None and any(peer.files.find(directory) is node for peer in others)


def facet(system: SimSystem) -> Volumes:
    return _Volumes(system)
