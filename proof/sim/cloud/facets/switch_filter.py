"""The filters of Open vSwitch on a simulated host. Flows and ports change in two steps."""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass

from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.facets.switch_filter import SwitchFilters
from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Lock
from proof.sim.cloud.system import COMMAND_SECONDS, SimSystem, lock_path


@dataclass(frozen=True)
class _Flows:
    system: SimSystem
    bridge: str

    async def load(
        self, ruleset: Ruleset, _zones: Mapping[str, int], lock: Lock, _max_age_seconds: float = 0
    ) -> None:
        host, switch = self.system.host, self.system.host.switch
        present = {name for name, it in host.interfaces().items() if it.master == self.bridge}
        present |= {tap for tap, bridge in switch.reserved.items() if bridge == self.bridge}
        ports = {tap: deepcopy(port) for tap, port in ruleset["ports"].items() if tap in present}
        patched = {tap for tap, bridge in switch.patched.items() if bridge == self.bridge}

        def replace() -> None:
            switch.flows[self.bridge] = ports

        def patch() -> None:
            for tap in patched - ports.keys():
                switch.patched.pop(tap, None)
                switch.reserved.pop(tap, None)
            switch.patched |= dict.fromkeys(ports, self.bridge)

        if switch.flows.get(self.bridge, {}) != ports:
            await host.run_program(COMMAND_SECONDS, replace, lock_path(lock))
        if patched != ports.keys():
            await host.run_program(COMMAND_SECONDS, patch, lock_path(lock))

    def has_tap(self, name: str) -> bool:
        return name in self.system.host.interfaces()


@dataclass(frozen=True)
class _SwitchFilters:
    system: SimSystem

    def of(self, bridge: str) -> PacketFilter:
        return _Flows(self.system, bridge)

    async def release(self, _bridge: str, tap: str, _lock: Lock) -> None:
        await self.system.step(f"release {tap}")
        self.system.host.switch.patched.pop(tap, None)

    def starts(self) -> set[str]:
        return set(map(str, range(self.system.host.switch.restarts)))


def facet(system: SimSystem) -> SwitchFilters:
    return _SwitchFilters(system)
