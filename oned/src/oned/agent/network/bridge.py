"""VN_MAD=bridge."""

from __future__ import annotations

from oned.agent.network.backend import Backend
from oned.agent.protocol import Nic
from oned.agent.system import System


class LinuxBridge(Backend):
    """libvirt adds and removes the tap. An empty bridge stays: it may carry the host's address."""

    async def before(self, system: System, nic: Nic) -> None:
        await system.ensure_bridge({"name": nic["bridge"], "phydev": nic["phydev"]})
