"""The packet filters of Open vSwitch, one for each bridge."""

from __future__ import annotations

from typing import Protocol

from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.system import Facet, Lock


class SwitchFilters(Protocol):
    def of(self, bridge: str) -> PacketFilter:
        """Return the packet filter of an Open vSwitch bridge.

        The filter covers each tap that has a port on the bridge, even before the tap exists. The
        VLAN settings of a filtered tap go on a separate port, its ``switch_port``. A filtered tap
        passes no traffic while the rules are not loaded. A tap that leaves the rule set passes none
        until its own port is tagged.
        """

    async def release(self, bridge: str, tap: str, lock: Lock) -> None:
        """Take one tap out of the filter. This works even if no rules can be loaded."""

    def starts(self) -> set[str]:
        """Return a value for each running bridge that changes whenever the bridge restarts.

        A restart loses the bridge's rules. This runs no program.
        """


SWITCH_FILTERS: Facet[SwitchFilters] = Facet("switch_filter")
