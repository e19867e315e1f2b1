"""The primitive that runs a program of the fence-agents package."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class FenceAgents(Protocol):
    async def power_off(
        self, agent: str, options: dict[str, str], seconds: int, lock: Lock
    ) -> None:
        """Run a fence agent until it reports that the power is off, for ``seconds`` at most.

        Raises ``Failed`` otherwise. The program keeps the lock for as long as it may act, even if
        its caller is killed.
        """


FENCE_AGENTS = Facet[FenceAgents]("fence_agents")
