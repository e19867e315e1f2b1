"""Sizes and concatenation of files on a simulated host."""

from collections.abc import Sequence
from dataclasses import dataclass

from oned.agent.facets.transfers import Transfers
from oned.agent.protocol.disks import MB
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Transfers:
    system: SimSystem

    async def size(self, path: str, host: str = "") -> int:
        content = self.system.host.peer(host).files.open(path).content
        return content.size_mb * MB if isinstance(content, DiskImage) else len(content)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        content = self.system.host.files.read(path) or b""
        return content[offset : offset + length] if isinstance(content, bytes) else bytes(length)

    async def concatenate(self, path: str, parts: Sequence[bytes | str]) -> None:
        pieces = [
            part if isinstance(part, bytes) else repr(self.system.disk(part)).encode()
            for part in parts
        ]
        await self.system.write(path, b"".join(pieces))


def facet(system: SimSystem) -> Transfers:
    return _Transfers(system)
