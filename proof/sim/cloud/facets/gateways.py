"""The gateways of a simulated host. They carry no packets, and a power failure ends them.

Of the hosts that run a gateway, the one that has had it longest is active.
"""

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass

from oned.agent.facets.bridges import Interface
from oned.agent.facets.gateways import Gateways
from oned.agent.protocol.gateways import Gateway, Status
from oned.agent.system import Lock
from proof.sim.cloud.system import SimSystem


@dataclass(frozen=True)
class _Gateways:
    system: SimSystem

    def statuses(self) -> dict[str, Status]:
        host = self.system.host
        statuses = {}
        for key, (since, gateway) in host.gateways.items():
            is_standby = any(
                (it.gateways[key][0], it.name) < (since, host.name)
                for it in host.peers.values()
                if key in it.gateways
            )
            statuses[key] = Status(
                generation=gateway["generation"],
                role="standby" if is_standby else "active",
                reason="",
            )
        return statuses

    def stored(self, gateway_id: str) -> Gateway | None:
        return deepcopy(self.system.host.gateways[gateway_id][1])

    async def start(self, *, replaces: bool) -> None:
        del replaces

    async def create_port(self, name: str, mtu: int, _lock: Lock) -> None:
        await self.system.step(f"create {name}")
        self.system.host.interfaces()[name] = Interface("veth", "", mtu, is_up=True)

    async def protect(self, networks: Sequence[str]) -> None:
        self.system.host.protected = list(networks)

    async def put(self, gateway: Gateway) -> None:
        host, key = self.system.host, str(gateway["id"])
        await self.system.step(f"build gateway {key}")
        since = host.gateways[key][0] if key in host.gateways else host.loop.time()
        host.gateways[key] = since, deepcopy(gateway)

    async def remove(self, gateway_id: str) -> None:
        self.system.host.gateways.pop(gateway_id, None)

    async def settle(self) -> None:
        """Return at once, because ``put`` and ``remove`` have done their work."""


def facet(system: SimSystem) -> Gateways:
    return _Gateways(system)
