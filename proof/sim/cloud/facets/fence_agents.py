"""A fence agent on a simulated host. Its option ``plug`` names the host to power off."""

from dataclasses import dataclass

from oned.agent.facets.fence_agents import FenceAgents
from oned.agent.system import Lock
from proof.sim.cloud.system import SimSystem, lock_path

SECONDS = 1.0


@dataclass(frozen=True)
class _FenceAgents:
    system: SimSystem

    async def power_off(
        self, agent: str, options: dict[str, str], seconds: int, lock: Lock
    ) -> None:
        host = self.system.host
        await self.system.step(f"run {agent}")
        host.observer.step(host, f"wait for {agent}")
        switch = host.peers[options["plug"]].power_switch
        await host.run_program(min(seconds, SECONDS), switch, lock_path(lock))


def facet(system: SimSystem) -> FenceAgents:
    return _FenceAgents(system)
