"""Stores in one file which orders are closed (over), so that their journals can be deleted.

``Closed`` stands for all sequence numbers up to ``through``, except those in ``still_open``. They
are counted per history, the zone's ID that changes with each restore.
"""

from __future__ import annotations

import json

from oned.agent import files
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.protocol.journals import Closed
from oned.agent.system import System


def covers(closed: Closed, sequence: int) -> bool:
    """Return True if the order with this sequence number is closed."""
    return sequence <= closed["through"] and sequence not in closed["still_open"]


class ClosedOrders:
    """The closed orders of the leader's history. The token refuses those of earlier histories."""

    def __init__(self, system: System, leader: LeaderToken, directory: str) -> None:
        self._system = system
        self._leader = leader
        self._path = f"{directory}/closed"

    async def load(self) -> Closed:
        """Return the closed orders of the leader's history; none if the file is lost or damaged."""
        try:
            by_history = json.loads(await self._system.read(f"{self._path}.json") or b"{}")
        except ValueError:
            by_history = {}
        closed: Closed | None = by_history.get(self._leader.token["history"])
        return closed or Closed(through=-1, still_open=[])

    async def add(self, new: Closed) -> Closed:
        """Merge ``new`` durably into the stored closed orders, and return the union.

        An order that is closed stays closed, even if ``new`` is outdated. Raises ``Stale`` if the
        host has accepted a newer leader.
        """
        async with files.locked(self._system, f"{self._path}.lock"):
            await self._leader.check()
            old = await self.load()
            still_open = [
                sequence
                for sequence in sorted({*old["still_open"], *new["still_open"]})
                if not (covers(old, sequence) or covers(new, sequence))
            ]
            closed = Closed(through=max(old["through"], new["through"]), still_open=still_open)
            content = json.dumps({self._leader.token["history"]: closed}) + "\n"
            await files.replace(self._system, f"{self._path}.json", content.encode())
        return closed
