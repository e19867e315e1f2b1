"""Finds the leader, and passes requests to it."""

from __future__ import annotations

import asyncio
from urllib.parse import urljoin

from oned.api.forwarding import Forwarder, Unsent
from oned.api.services import Services
from oned.model.calls.failures import NO_LEADER, transient
from oned.raft.types import NO_SERVER, Role

_POLL_SECONDS = 0.02
_WAIT_SECONDS = 1.0
_SLOW_DISKS_SECONDS = 1.5
"""From this delay by slow disks, every call gets the long timeout: it may queue behind others."""


class Leader:
    def __init__(self, services: Services, forwarder: Forwarder) -> None:
        self._database = services.database
        self._now = services.sources.now
        self._forwarder = forwarder
        self._clients = services.clients

    async def endpoint(self, wait: float) -> str | None:
        """Wait up to ``wait`` seconds for another server to lead, and return its endpoint.

        Slow disks prolong the wait, as they prolong an election.
        """
        deadline = self._now() + wait
        while True:
            status = self._database.status()
            leader = status.leader_id
            if status.role is Role.FOLLOWER and leader not in (NO_SERVER, status.server_id):
                member = self._database.configuration().get(leader)
                if member is not None:
                    return member.endpoint
            if self._now() >= deadline + (status.disk_delay if wait else 0.0):
                return None
            # The database has no event for this; it happens once per leadership transfer.
            await asyncio.sleep(_POLL_SECONDS)

    async def post(
        self, path: str, body: bytes, uid: int, *, address: str = "", is_slow: bool = False
    ) -> bytes:
        """Send a client's request on one of its user's connections, and return the response.

        Raises:
            Failure: there is no leader, or it does not answer.
        """
        async with self._forwarder.turn(uid, self._database.term):
            if (endpoint := await self.endpoint(_WAIT_SECONDS)) is None:
                raise transient(NO_LEADER)
            return await self.forward(
                endpoint, body, path=path, hops=0, writes=True, is_slow=is_slow, address=address
            )

    async def forward(
        self,
        endpoint: str,
        body: bytes,
        *,
        path: str = "",
        hops: int,
        writes: bool,
        linearizable: bool = False,
        is_slow: bool = False,
        address: str = "",
    ) -> bytes:
        """Like ``Forwarder.forward``, but do not wait for a dead leader once it is replaced.

        A request that is still unsent then goes to the successor, which may be this server.
        """

        async def send(to: str) -> bytes:
            return await self._forwarder.forward(
                urljoin(to, path) if path else to,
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
        """Return the endpoint of the current leader, if one is known and it is another."""
        member = self._database.configuration().get(self._database.status().leader_id)
        return None if member is None or member.endpoint == endpoint else member.endpoint
