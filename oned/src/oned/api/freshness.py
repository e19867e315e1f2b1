"""Brings a server up to date before it answers, so that clients see their own writes.

The *read barrier* waits until this server has applied everything that the leader has committed.

A ``Tables`` value says how current this server's database is: ``CURRENT`` after the barrier,
``BEHIND`` if the server has a leader but has not caught up, and ``UNCONFIRMED`` if it has no
leader.
"""

import asyncio
from collections.abc import Awaitable, Callable
from enum import Enum, auto

from oned.base.errors import Busy, NotLeader
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.raft.types import NO_SERVER, RaftStatus, Role
from oned.transactions.database import ReplicatedDatabase

GRACE_SECONDS = 1.0
"""How long reads wait for a leader after a start or during an election, once for each outage."""

REMOVED = (
    "Cannot process request, this server was removed from its zone. Use another server, or add this"
    " one again with 'onezone server-add'"
)

_POLL_SECONDS = 0.02
_FROM_TABLES = (Code.AUTHENTICATION, Code.AUTHORIZATION, Code.NO_EXISTS)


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
    UNASKED = auto()
    """The call did not need a confirmation, so none was sought."""

    def qualify(self, failure: Failure) -> None:
        """Set ``failure.kind`` to transient if outdated tables may have caused the failure.

        This applies to failed authentication or authorization and to missing objects, if the tables
        are ``BEHIND`` or ``UNCONFIRMED``.
        """
        if self in (Tables.BEHIND, Tables.UNCONFIRMED) and failure.code in _FROM_TABLES:
            failure.kind = FailureKind.TRANSIENT


class Freshness:
    """Waits for the read barrier. All calls that wait share one request to the leader."""

    def __init__(self, database: ReplicatedDatabase, now: Callable[[], float]) -> None:
        self._database = database
        self._now = now
        self._outage: tuple[int, int] | None = None
        self._grace_until = 0.0

    async def confirm(self, *, awaits_leader: bool = False) -> Tables:
        """Try to catch up with the leader, and return how current this server's tables are.

        Without a leader the result is ``UNCONFIRMED``. With ``awaits_leader``, the call first waits
        up to ``GRACE_SECONDS`` for one.
        """
        deadline = None
        while True:
            if self._database.serves():
                try:
                    await self._database.read_barrier()
                except Busy:
                    return Tables.BEHIND
                except NotLeader:
                    pass
                else:
                    self._outage = None
                    return Tables.CURRENT
            elif _has_leader(self._database.status()):
                return Tables.BEHIND
            if not awaits_leader or self._now() >= (deadline := deadline or self._grace_end()):
                return Tables.UNCONFIRMED
            await asyncio.sleep(_POLL_SECONDS)

    def catch_up(self) -> Awaitable[Tables]:
        """Catch up with the leader, and return how current this server's tables are.

        Unlike a plain ``confirm``, this waits briefly for a leader if there is none.
        """
        return self.confirm(awaits_leader=True)

    def _grace_end(self) -> float:
        """Return the time until which reads wait for a leader in the current outage.

        A new grace period starts if the term or the applied index has changed, or a read barrier
        has succeeded, since the last call.
        """
        status = self._database.status()
        if (outage := (status.term, status.applied_index)) != self._outage:
            self._outage, self._grace_until = outage, self._now() + GRACE_SECONDS
        return self._grace_until


def _has_leader(status: RaftStatus) -> bool:
    """Return True if the server is a follower with a known leader."""
    return status.role is Role.FOLLOWER and status.leader_id != NO_SERVER
