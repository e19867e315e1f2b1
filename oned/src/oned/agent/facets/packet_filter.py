"""The interface of the packet filters that enforce security groups on the taps of guests.

``PACKET_FILTER`` is the kernel's own filter, which covers all Linux bridges.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Facet, Lock


class PacketFilter(Protocol):
    async def load(
        self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock, max_age_seconds: float = 0, /
    ) -> None:
        """Replace all of the filter's rules atomically with ``ruleset``, unless that is loaded
        already.

        The rules also apply to taps that are created later. ``zones`` has the conntrack zone of
        each Linux bridge. If the same rules were seen loaded at most ``max_age_seconds`` ago, they
        need not be checked again.
        """

    def has_tap(self, name: str) -> bool:
        """Return True if a tap device of this name exists on the host."""


PACKET_FILTER: Facet[PacketFilter] = Facet("packet_filter")
