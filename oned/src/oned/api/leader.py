"""Finds the Raft leader, waits for the next one, and runs procedures on it.

A *procedure* is a typed call between the zone's servers (see ``oned.api.peer_calls``). A server's
*endpoint* is its XML-RPC URL.
"""

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import NoReturn

from oned.api.forwarding import Forwarder
from oned.api.peer_calls import Cause, Destination, PeerFailure, Procedure
from oned.api.services import Services
from oned.base import background, constants
from oned.model.calls.failures import NO_LEADER, Failure, transient
from oned.raft.types import NO_SERVER, Member, RaftStatus, Role

_POLL_SECONDS = 0.02
_WAIT_SECONDS = 1.0
AGAIN_SECONDS = 0.1
_SLOW_DISKS_SECONDS = 1.5
"""The disk delay from which every call gets the long timeout, as it may queue behind others."""


def is_slow(status: RaftStatus) -> bool:
    """Return True if the disks are so slow that every call needs the long timeout."""
    return status.disk_delay >= _SLOW_DISKS_SECONDS


class Leader:
    """Finds the current leader, and sends it peer procedures."""

    def __init__(self, services: Services, forwarder: Forwarder) -> None:
        self._database = services.database
        self._now = services.sources.now
        self._forwarder = forwarder
        self._outage = (-1, -1)
        self._outage_ends = 0.0
        self.peer_calls = services.peer_calls

    def followed(self, status: RaftStatus | None = None) -> Member | None:
        """Return the leader that this server follows, or None if it leads or knows no leader.

        A caller that has the current ``status`` passes it, which saves building another.
        """
        status = status or self._database.status()
        if status.role is Role.FOLLOWER and status.leader_id not in (NO_SERVER, status.server_id):
            return self._database.configuration().get(status.leader_id)
        return None

    def reign(self) -> tuple[int, int]:
        """Return the current term, and the ID of its leader."""
        status = self._database.status()
        return status.term, status.leader_id

    async def wait(
        self,
        deadline: float,
        *,
        patience: float = AGAIN_SECONDS,
        needs_none: Callable[[], bool] | None = None,
    ) -> bool:
        """Wait for a new leader, or ``patience`` seconds for the present one. False on a timeout.

        Slow disks prolong the wait, as they prolong an election. It also returns True when there is
        no leader, and ``needs_none`` says that the call can do without one.
        """
        database = self._database
        failed = self.reign()
        again = self._now() + patience
        while self._now() < deadline + database.status().disk_delay and not database.is_removed:
            await asyncio.sleep(_POLL_SECONDS)  # The database has no event for this.
            if database.leads() or self.followed():
                self._outage = (-1, -1)
                if self.reign() != failed or self._now() >= again:
                    return True
            elif needs_none and needs_none():
                return True
        return False

    def hold_until(self, *, is_lost: bool) -> float:
        """Return the deadline for a call that begins to wait for a leader now.

        The calls of one outage share it, so that a zone without a quorum soon refuses at once. If
        an attempt ``is_lost``, the time counts for which it has already waited without a leader.
        """
        if is_lost:
            return self._now() + constants.HOLD_SECONDS - self._database.leaderless_seconds()
        status = self._database.status()
        if self._database.leads() or self.followed():
            return self._now() + constants.HOLD_SECONDS
        if (outage := (status.term, status.applied_index)) != self._outage:
            self._outage, self._outage_ends = outage, self._now() + constants.HOLD_SECONDS
        return self._outage_ends

    async def call[Request, Reply](
        self,
        procedure: Procedure[Request, Reply],
        request: Request,
        *,
        uid: int | None = None,
        address: str = "",
    ) -> Reply:
        """Run a procedure on the leader, which may be this server, and return its reply.

        A call that certainly has not run is retried for about a second, which bridges a transfer
        of leadership. A call that may have run is repeated only if it is idempotent. Such a call
        also stops waiting for a leader that was replaced, because that leader may be frozen.

        Args:
            procedure: the procedure to run.
            request: the argument for the procedure's handler.
            uid: the user whose limit of concurrent calls applies. Calls without a user share one
                limit for each procedure.
            address: the IP address of the client for whom the call is made.

        Raises:
            PeerFailure: the handler failed, or no leader has replied.
        """
        deadline = None
        retried = (
            (Cause.NOT_RUN, Cause.UNAVAILABLE) if procedure.is_idempotent else (Cause.NOT_RUN,)
        )
        while True:
            try:
                return await self.attempt(procedure, request, uid=uid, address=address)
            except PeerFailure as failure:
                deadline = deadline or self._now() + _WAIT_SECONDS
                is_late = self._now() >= deadline + self._database.status().disk_delay
                if failure.cause not in retried or is_late:
                    raise
            await asyncio.sleep(_POLL_SECONDS)

    async def attempt[Request, Reply](
        self,
        procedure: Procedure[Request, Reply],
        request: Request,
        *,
        uid: int | None,
        address: str,
    ) -> Reply:
        """Do what ``call`` does, but only once."""
        attempt = self._call_once(procedure, request, uid, address)
        if procedure.is_idempotent and (leader := self.followed()):
            return await background.first(attempt, self._fail_when_replaced(leader))
        return await attempt

    async def _fail_when_replaced(self, leader: Member) -> NoReturn:
        """Wait until another server leads instead of ``leader``, and raise ``PeerFailure``."""
        while not self.is_replaced(leader):  # noqa: ASYNC110
            await asyncio.sleep(_POLL_SECONDS)
        raise PeerFailure(Cause.UNAVAILABLE, transient(NO_LEADER))

    async def _call_once[Request, Reply](
        self,
        procedure: Procedure[Request, Reply],
        request: Request,
        uid: int | None,
        address: str,
    ) -> Reply:
        """Try once to run a procedure on the leader, which may be this server, and return its
        reply.

        A call to another server first waits for a connection slot of the user ``uid``, or of the
        procedure if ``uid`` is None. ``address`` is the client's IP address.

        Raises:
            PeerFailure: there is no slot, leader or reply, or the handler failed.
        """
        database = self._database
        if database.leads():
            return await self.peer_calls.run(procedure, request, address)
        turn = self._forwarder.turn(procedure.name if uid is None else uid, database.term)
        async with AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(turn)
            except Failure as failure:
                raise PeerFailure(Cause.UNAVAILABLE, failure) from None
            if (leader := self.followed()) is None:
                raise PeerFailure(Cause.NOT_RUN, transient(NO_LEADER))
            destination = Destination(
                leader,
                database.term,
                is_replaced=lambda: self.is_replaced(leader),
                is_slow=is_slow(database.status()),
            )
            return await self.peer_calls.call(destination, procedure, request, address)

    def is_replaced(self, leader: Member) -> bool:
        """Return True if another server than ``leader`` is known to lead now."""
        return self._database.leader_id not in (leader.server_id, NO_SERVER)
