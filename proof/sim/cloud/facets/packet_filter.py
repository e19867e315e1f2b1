"""The packet filter of a simulated host. It carries no packets, and a power failure empties it."""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass

from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Lock
from proof.sim.cloud.domain import target_of
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path


@dataclass(frozen=True)
class _PacketFilter:
    system: SimSystem

    async def load(
        self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock, max_age_seconds: float = 0
    ) -> None:
        del zones, max_age_seconds
        host = self.system.host

        def replace() -> None:
            host.ruleset = deepcopy(ruleset)

        if host.ruleset != ruleset:
            await host.run_program(COMMAND_SECONDS, replace, lock_path(lock))

    def has_tap(self, name: str) -> bool:
        return any(name in map(target_of, it.devices) for it in self.system.host.domains.values())


def facet(system: SimSystem) -> PacketFilter:
    return _PacketFilter(system)
