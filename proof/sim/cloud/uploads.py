"""The client of an upload. Its data bypasses the leader, so it writes to the host directly."""

import asyncio

from oned.agent.protocol.disks import MB
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.world import CloudWorld

_DISK = DiskImage("qcow2", size_mb=16)
_SECONDS = 0.3
TEMPLATE = f"PATH = linux.qcow2\nUPLOAD_BYTES = {_DISK.size_mb * MB}\nSHA256 = {'0' * 64}"


def keep_sending(world: CloudWorld) -> None:
    """Fill each staging file in two parts, and again if a power failure has lost them."""
    for name, order in world.judge.tables.orders.values():
        if order["work"]["action"] == "await-upload":
            files, path = world.hosts[name].files, order["work"]["staged"]
            if (content := files.read(path)) not in (None, _DISK):
                files.write(path, _DISK if content else b"first part")
    asyncio.get_running_loop().call_later(_SECONDS, keep_sending, world)
