"""Resizes and limits running domains, through virsh."""

from __future__ import annotations

from oned.agent.facets.tuning import Tuning
from oned.agent.linux import libvirt
from oned.agent.protocol.devices import Bandwidth
from oned.agent.system import Lock


class _Tuning:
    async def set_vcpus(self, uuid: str, count: int, lock: Lock) -> None:
        await _change(lock, "setvcpus", uuid, str(count), "--hotpluggable")

    async def set_balloon(self, uuid: str, memory_mb: int, lock: Lock) -> None:
        await _change(lock, "setmem", uuid, f"{memory_mb}MiB")

    async def set_shares(self, uuid: str, shares: int, lock: Lock) -> None:
        """Set the domain's CPU shares: its weight against other guests."""
        await _change(lock, "schedinfo", uuid, "--set", f"cpu_shares={shares}")

    async def set_bandwidth(self, uuid: str, mac: str, limits: Bandwidth, lock: Lock) -> None:
        options = []
        for direction in ("inbound", "outbound"):
            rates = (limits.get(direction, {}).get(key, 0) for key in ("average", "peak", "burst"))
            options += [f"--{direction}", ",".join(map(str, rates))]
        await _change(lock, "domiftune", uuid, mac, *options)


def facet() -> Tuning:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Tuning()


async def _change(lock: Lock, *arguments: str) -> None:
    """Run virsh with ``--live`` and no timeout. It keeps ``lock`` even if the agent is killed."""
    await libvirt.change(*arguments, "--live", lock=lock, outlives_agent=True)
