"""The packet filters of Open vSwitch, one for each bridge."""

from __future__ import annotations

from typing import Protocol

from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.system import Facet, Lock


class SwitchFilters(Protocol):
    def of(self, bridge: str) -> PacketFilter:
        """Return the packet filter of an Open vSwitch bridge.

        It covers the taps that have a port there, also a reserved one. Such a tap's VLANs belong to
        its ``switch_port``. The tap passes nothing while the switch lacks the rules. When it leaves
        the rule set, it passes nothing until it is tagged.
        """

    async def release(self, bridge: str, tap: str, lock: Lock) -> None:
        """Take one tap out of the filter. This works even if no rules can be loaded."""

    def starts(self) -> set[str]:
        """Return a value for each running bridge that changes whenever the bridge restarts.

        A restart loses the bridge's rules. This runs no program.
        """


SWITCH_FILTERS: Facet[SwitchFilters] = Facet("switch_filter")
