"""The kernel's packet filter."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from oned.agent.rulesets import Ruleset
from oned.agent.system import Facet, Lock


class PacketFilter(Protocol):
    async def load(self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock) -> None:
        """Replace all rules atomically, unless they are loaded. They also cover future taps.

        ``zones`` has the conntrack zone of each bridge.
        """

    def has_tap(self, name: str) -> bool: ...


PACKET_FILTER: Facet[PacketFilter] = Facet("packet_filter")
