"""Step 3 of an XML-RPC call: decides whether it runs here, or is forwarded to the leader."""

import math
from contextlib import nullcontext, suppress

from oned.api.forwarding import HOPS_MAX, SLOW_METHODS, Forwarder
from oned.api.freshness import LEADERLESS_SECONDS, Tables
from oned.api.leader import Leader
from oned.api.services import Services
from oned.api.steps.request import Request
from oned.base.errors import NotLeader
from oned.fitness import problem_list
from oned.fitness.impairments import DATABASE
from oned.fitness.overview import Overview
from oned.model.access.callers import Caller
from oned.model.calls import failures
from oned.model.calls.failures import Failure, FailureKind, internal_error, transient
from oned.model.calls.registry import Where
from oned.raft.types import RaftStatus, Role
from oned.transactions.effects import PassToNewLeader

SUCCESSOR_TIMEOUT_SECONDS = 3.0
"""How long a call waits for a new leader after this server has stepped down."""

AFTER_TROUBLE_SECONDS = 10.0
"""How long the leader's reads may still run here after the disks have recovered: an election."""


class Routing:
    """Forwards calls. Its methods return the leader's response unchanged.

    Raises:
        Failure: there is no leader, or it does not answer.
    """

    def __init__(self, services: Services, leader: Leader, forwarder: Forwarder) -> None:
        self._database = services.database
        self._now = services.sources.now
        self._troubled_until = -math.inf
        self._leader = leader
        self._forwarder = forwarder
        self._heavy_seconds = services.config.raft.election_timeout_ms / 2000

    async def route(self, request: Request, caller: Caller, tables: Tables) -> bytes | None:
        """Forward the call and return the leader's response, or return None if it is to run here.

        A follower forwards methods that only the leader may run. A read that must be linearizable
        is forwarded unless ``tables`` is ``LEADING`` or ``CURRENT``. Any other read is forwarded
        only if ``tables`` is ``BEHIND``, and runs here if that fails. While full or failing disks
        leave the zone without a leader, the leader's reads run here too.

        Raises:
            Failure: the call needs a leader, and there is none or it does not answer, or too many
                of the user's calls wait for it.
        """
        is_for_leader = request.method.where is Where.LEADER
        if tables is Tables.LEADING or (tables is Tables.CURRENT and not is_for_leader):
            return None
        try:
            return await self._route(request, caller, tables)
        except Failure as failure:
            if failure.kind is not FailureKind.TRANSIENT:
                raise
            zone = self._database.overview()
            if cause := _disk_trouble(zone):
                self._troubled_until = self._now() + AFTER_TROUBLE_SECONDS
            is_plain_read = not (request.method.writes or request.envelope.linearizable)
            if is_plain_read and self._now() < self._troubled_until:
                return None
            if cause and not problem_list.leader_of(zone):
                raise transient(f"{failures.NO_LEADER}: {cause}") from None
            raise

    async def _route(self, request: Request, caller: Caller, tables: Tables) -> bytes | None:
        """Do the work of ``route`` for a call that this server may have to pass on."""
        is_for_leader = request.method.where is Where.LEADER
        status = self._database.status()
        if is_for_leader and status.role is Role.FOLLOWER:
            turn = self._forwarder.turn
            async with nullcontext() if caller.is_admin else turn(caller.uid, status.term):
                return await self.forward(request, wait=LEADERLESS_SECONDS)
        if is_for_leader or request.needs_linearizable_read:
            _require_leader(status)
            if request.needs_linearizable_read and tables is not Tables.CURRENT:
                return await self.forward(request, wait=SUCCESSOR_TIMEOUT_SECONDS)
        elif tables is Tables.BEHIND:
            with suppress(Failure):  # If the leader is unreachable, read the local tables.
                return await self.forward(request, wait=0)
        return None

    async def forward_unchecked(self, request: Request) -> bytes | None:
        """Forward a call whose session this server cannot check, and return the leader's response.

        Return None if this server is no follower, or the call asks about this very server. All such
        calls share one user's connections, since anyone can send them.
        """
        method = request.method
        status = self._database.status()
        is_local = method.where is Where.ANYWHERE and not method.linearizable
        if is_local or status.role is not Role.FOLLOWER:
            return None
        async with self._forwarder.turn("unchecked sessions", status.term):
            return await self.forward(request, wait=LEADERLESS_SECONDS)

    async def forward_to_successor(
        self, request: Request, reason: NotLeader | PassToNewLeader
    ) -> bytes:
        """Forward a call to the new leader after this server stepped down; return the response.

        The call must have changed nothing. One that used much CPU time raises ``Failure`` instead,
        since it may have cost this server its leadership. That rule does not apply after a
        deliberate transfer, because every call seems expensive on a CPU-starved server.
        """
        is_lost = isinstance(reason, NotLeader) and not self._database.hands_over()
        if is_lost and request.envelope.work.seconds > self._heavy_seconds:
            raise internal_error(failures.TOO_HEAVY) from None
        return await self.forward(request, wait=SUCCESSOR_TIMEOUT_SECONDS)

    async def forward(self, request: Request, *, wait: float) -> bytes:
        """Wait up to ``wait`` seconds for a leader, forward the call, and return its response.

        Raises:
            Failure: no leader is known or answers, or the call was forwarded too often.
        """
        method = request.method
        envelope = request.envelope
        if envelope.hops >= HOPS_MAX or (endpoint := await self._leader.endpoint(wait)) is None:
            raise transient(failures.NO_LEADER)
        return await self._leader.forward(
            endpoint,
            envelope.body,
            hops=envelope.hops,
            writes=method.writes,
            linearizable=envelope.linearizable,
            is_slow=method.name in SLOW_METHODS,
            address=envelope.work.address,
        )


def _disk_trouble(zone: Overview) -> str:
    """Say which server cannot write its database, and why. Return "" if all can."""
    causes = (
        f"{server.name} {impairment.detail}"
        for server in zone.servers
        for impairment in server.impairments
        if impairment.name == DATABASE.name
    )
    return next(causes, "")


def _require_leader(status: RaftStatus) -> None:
    """Raise a transient ``Failure`` if this server is a candidate or is not ready to serve."""
    if status.role is Role.CANDIDATE:
        raise transient(failures.IN_ELECTION)
    if not status.serving:
        raise transient(
            failures.NO_LEADER if status.role is Role.FOLLOWER else failures.REPLICATING
        )
