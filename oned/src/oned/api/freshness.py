"""Brings a server up to date before it answers, so that clients see their own writes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from enum import Enum, auto

from oned.errors import Busy, NotLeader
from oned.raft.types import NO_SERVER, RaftStatus, Role
from oned.transactions.database import ReplicatedDatabase

GRACE_SECONDS = 1.0
"""How long reads wait for a leader after a start or during an election, once for each outage."""

LEADERLESS_SECONDS = 0.5
"""How long a call that needs a leader waits for one. A leadership transfer takes less."""

REMOVED = (
    "Cannot process request, this server was removed from its zone. Use another server, or add this"
    " one again with 'onezone server-add'"
)

_POLL_SECONDS = 0.02


class Tables(Enum):
    """How this server's tables compare with the zone's."""

    LEADING = auto()
    """This server led when the call arrived, so it had nothing to wait for."""
    CURRENT = auto()
    """They hold every write that was acknowledged before the call arrived."""
    BEHIND = auto()
    """There is a leader, but this server did not catch up with it in time."""
    UNCONFIRMED = auto()
    """No leader has confirmed them."""


class Freshness:
    """Waits for the read barrier. All calls that wait share one request to the leader."""

    def __init__(self, database: ReplicatedDatabase, now: Callable[[], float]) -> None:
        self._database = database
        self._now = now
        self._outage: tuple[int, int] | None = None
        self._grace_until = 0.0

    async def wait_for_election(self) -> None:
        """Wait briefly while an election is in progress or a new leader is not ready."""
        deadline = self._now() + LEADERLESS_SECONDS
        while (  # noqa: ASYNC110 - the database has no event for this
            _is_undecided(self._database.status()) and self._now() < deadline
        ):
            await asyncio.sleep(_POLL_SECONDS)

    async def confirm(self) -> Tables:
        """Catch up with the current leader, without waiting for an election."""
        status = self._database.status()
        if not status.serving:
            has_leader = status.role is Role.FOLLOWER and status.leader_id != NO_SERVER
            return Tables.BEHIND if has_leader else Tables.UNCONFIRMED
        try:
            await self._database.read_barrier()
        except Busy:
            return Tables.BEHIND
        except NotLeader:
            return Tables.UNCONFIRMED
        self._outage = None
        return Tables.CURRENT

    async def catch_up(self) -> Tables:
        """Like ``confirm``, but wait briefly for a leader if this server knows of none."""
        tables = await self.confirm()
        if tables is not Tables.UNCONFIRMED:
            return tables
        status = self._database.status()
        if (outage := (status.term, status.applied_index)) != self._outage:
            self._outage, self._grace_until = outage, self._now() + GRACE_SECONDS
        deadline = self._grace_until
        while tables is Tables.UNCONFIRMED and self._now() < deadline:
            await asyncio.sleep(_POLL_SECONDS)
            tables = await self.confirm()
        return tables


def _is_undecided(status: RaftStatus) -> bool:
    return status.role is Role.CANDIDATE or (
        status.role is not Role.FOLLOWER and not status.serving
    )
