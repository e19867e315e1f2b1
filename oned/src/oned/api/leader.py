"""Finds the Raft leader, and passes requests to it.

A request is either a client's XML-RPC call or a *procedure*, a typed call between the zone's
servers (see ``oned.api.peer_calls``). A server's *endpoint* is its XML-RPC URL.
"""

import asyncio
from contextlib import AsyncExitStack
from typing import NoReturn

from oned.api.forwarding import Forwarder, Unsent
from oned.api.peer_calls import Cause, Destination, PeerFailure, Procedure
from oned.api.services import Services
from oned.base import background
from oned.model.calls.failures import NO_LEADER, Failure, transient
from oned.raft.types import NO_SERVER, Member, Role

_POLL_SECONDS = 0.02
_WAIT_SECONDS = 1.0
_SLOW_DISKS_SECONDS = 1.5
"""The disk delay from which every call gets the long timeout, as it may queue behind others."""


class Leader:
    """Finds the current leader, and sends it client calls and peer procedures."""

    def __init__(self, services: Services, forwarder: Forwarder) -> None:
        self._database = services.database
        self._now = services.sources.now
        self._forwarder = forwarder
        self._clients = services.clients
        self.peer_calls = services.peer_calls

    def followed(self) -> Member | None:
        """Return the leader that this server follows, or None if it leads or knows no leader."""
        status = self._database.status()
        if status.role is Role.FOLLOWER and status.leader_id not in (NO_SERVER, status.server_id):
            return self._database.configuration().get(status.leader_id)
        return None

    async def endpoint(self, wait: float) -> str | None:
        """Wait up to ``wait`` seconds for another server to lead. Return its endpoint, or None.

        Slow disks prolong the wait, as they prolong an election.
        """
        deadline = self._now() + wait
        while True:
            if (leader := self.followed()) is not None:
                return leader.endpoint
            if self._now() >= deadline + (self._database.status().disk_delay if wait else 0.0):
                return None
            # The database has no event for this; it happens once per leadership transfer.
            await asyncio.sleep(_POLL_SECONDS)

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
            attempt = self._call_once(procedure, request, uid, address)
            try:
                if procedure.is_idempotent and (leader := self.followed()):
                    return await background.first(attempt, self._fail_when_replaced(leader))
                return await attempt
            except PeerFailure as failure:
                deadline = deadline or self._now() + _WAIT_SECONDS
                is_late = self._now() >= deadline + self._database.status().disk_delay
                if failure.cause not in retried or is_late:
                    raise
            await asyncio.sleep(_POLL_SECONDS)

    async def _fail_when_replaced(self, leader: Member) -> NoReturn:
        """Wait until another server leads instead of ``leader``, and raise ``PeerFailure``."""
        while self._database.status().leader_id in (leader.server_id, NO_SERVER):  # noqa: ASYNC110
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
                is_replaced=lambda: self._successor(leader.endpoint) is not None,
                is_slow=database.status().disk_delay >= _SLOW_DISKS_SECONDS,
            )
            return await self.peer_calls.call(destination, procedure, request, address)

    async def forward(
        self,
        endpoint: str,
        body: bytes,
        *,
        hops: int,
        writes: bool,
        linearizable: bool = False,
        is_slow: bool = False,
        address: str = "",
    ) -> bytes:
        """Forward a client's call to the leader at ``endpoint``, and return the response.

        If another server becomes the leader before the request is sent, the request goes there
        instead, even if that is this server. A request that was sent is never repeated.

        Args:
            endpoint: the leader's XML-RPC URL.
            body: the encoded call.
            hops: how often the call was forwarded before.
            writes: whether the call can change anything.
            linearizable: whether the client requires a linearizable read.
            is_slow: whether the call needs the long timeout.
            address: the client's IP address.

        Raises:
            Failure: there is no answer, for example because the leader died and was replaced. The
                failure's kind says whether a write may have run.
        """

        async def send(to: str) -> bytes:
            """Forward the call to the endpoint ``to``, and return the response."""
            return await self._forwarder.forward(
                to,
                body,
                hops=hops,
                writes=writes,
                linearizable=linearizable,
                is_slow=is_slow or self._database.status().disk_delay >= _SLOW_DISKS_SECONDS,
                is_replaced=lambda: self._successor(to) is not None,
                client=self._clients.vouch(address),
            )

        try:
            return await send(endpoint)
        except Unsent:
            return await send(self._successor(endpoint) or endpoint)

    def _successor(self, endpoint: str) -> str | None:
        """Return the current leader's endpoint, or None if it is unknown or still ``endpoint``."""
        member = self._database.configuration().get(self._database.status().leader_id)
        return None if member is None or member.endpoint == endpoint else member.endpoint
