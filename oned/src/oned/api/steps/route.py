"""Step 3 of an XML-RPC call: runs it here, forwards it to the leader, or holds it for the next one.

A forwarded write gets an idempotency key, so it can be sent again when its answer is lost. Each
attempt is valid in one term only: a refusal leaves no receipt, so nothing else would stop a former
leader that wakes up from passing its stale attempt on.
"""

import math
from contextlib import nullcontext, suppress
from typing import override

from oned.api import xmlrpc
from oned.api.forwarding import HOPS_MAX, SLOW_METHODS, TERM_HEADER, Forwarder
from oned.api.freshness import Tables
from oned.api.leader import AGAIN_SECONDS, Leader, is_slow
from oned.api.services import Services
from oned.api.steps.request import Request
from oned.base.errors import NotLeader, OutcomeUnknown, ProposalError
from oned.fitness import problem_list
from oned.fitness.impairments import DATABASE
from oned.fitness.overview import Overview
from oned.model.access.callers import SERVER, Caller
from oned.model.calls import failures
from oned.model.calls.failures import (
    Code,
    Failure,
    FailureKind,
    Leaderless,
    internal_error,
    transient,
)
from oned.model.calls.registry import Where
from oned.model.calls.replies import FailedReply
from oned.raft.types import RaftStatus, Role
from oned.resources.accounts import receipts
from oned.transactions.effects import PassToNewLeader
from oned.transactions.holding import Holder
from oned.transactions.readers import Current

SUCCESSOR_TIMEOUT_SECONDS = 3.0
"""How long a former leader holds a forwarded call. After that its sender holds it."""

AFTER_TROUBLE_SECONDS = 10.0
"""How long the leader's reads may still run here after the disks have recovered: an election."""

_CHECK_SECONDS = 0.1
"""How often held reads look for trouble with the disks."""

_STEP_DOWN_SECONDS = 0.5
"""How long a leader that has answered "outcome unknown" may take to be replaced."""


class Routing(Holder[Request]):
    """Forwards and holds calls. Its methods return the leader's response unchanged."""

    INTERRUPTIONS = (Leaderless, NotLeader, OutcomeUnknown, PassToNewLeader)

    def __init__(self, services: Services, leader: Leader, forwarder: Forwarder) -> None:
        self._services = services
        self._database = services.database
        self._now = services.sources.now
        self._troubled_until = self._next_check = -math.inf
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
            Leaderless: the call needs a leader, and there is none or it does not answer.
            Failure: too many of the user's calls wait for it, or the disks keep it from leading.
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
            cause = self._note_disk_trouble(zone)
            if _is_plain_read(request) and self._now() < self._troubled_until:
                return None
            if cause and not problem_list.leader_of(zone):
                raise Leaderless(transient(f"{failures.NO_LEADER}: {cause}")) from None
            raise

    async def _route(self, request: Request, caller: Caller, tables: Tables) -> bytes | None:
        """Do the work of ``route`` for a call that this server may have to pass on."""
        is_for_leader = request.method.where is Where.LEADER
        status = self._database.status()
        if is_for_leader and status.role is Role.FOLLOWER:
            return await self.forward(request, None if caller.is_admin else caller.uid)
        if is_for_leader or request.needs_linearizable_read:
            _require_leader(status)
            if request.needs_linearizable_read and tables is not Tables.CURRENT:
                return await self.forward(request)
        elif tables is Tables.BEHIND:
            with suppress(Failure):  # If the leader is unreachable, read the local tables.
                return await self.forward(request)
        return None

    def may_forward_unchecked(self, request: Request) -> bool:
        """Return True if the leader can answer a call whose session this follower cannot check."""
        method = request.method
        is_local = method.where is Where.ANYWHERE and not method.linearizable
        return not is_local and self._database.status().role is Role.FOLLOWER

    async def forward(self, request: Request, payer: int | str | None = None) -> bytes:
        """Send the call to the leader once, and return its response. A write gets a key first.

        ``payer`` is the user whose limit of connections applies.

        Raises:
            Leaderless: no leader has answered, or one that was losing its role has failed the call.
            Failure: too many calls wait for the leader, or its certificate is refused.
        """
        services = self._services
        method = request.method
        envelope = request.envelope
        if method.writes:
            self._prepare_write(request)
        term = self._database.term
        async with nullcontext() if payer is None else self._forwarder.turn(payer, term):
            may_pass = envelope.hops < HOPS_MAX and not envelope.term
            status = self._database.status()
            if not may_pass or (leader := self._leader.followed(status)) is None:
                raise Leaderless(transient(failures.NO_LEADER))
            reign = status.term, status.leader_id
            request.sent_in = reign[0]
            is_repeatable = self._is_repeatable(request)
            response = await self._forwarder.forward(
                leader.endpoint,
                envelope.body,
                hops=envelope.hops,
                writes=method.writes,
                linearizable=envelope.linearizable,
                is_slow=method.name in SLOW_METHODS or is_slow(status),
                is_replaced=lambda: self._leader.is_replaced(leader),
                # A transfer is answered by the leader that it has replaced.
                is_repeatable=is_repeatable and method.name != "one.zone.transferleader",
                client=services.clients.vouch(envelope.work.address),
                key=request.key,
                term=reign[0] if method.writes and is_repeatable and status.knows_term else 0,
            )
        if isinstance(response, FailedReply):
            await self._check_failure(request, response, reign, is_repeatable=is_repeatable)
        return response

    def _prepare_write(self, request: Request) -> None:
        """Give a write a key before it is forwarded, or check that it can keep its client's.

        Raises:
            Failure: the leader may ignore the key, or the client may have repeated the call
                elsewhere, as after this server was frozen.
        """
        services = self._services
        envelope = request.envelope
        if not request.key and self._keeps_receipts(request):
            request.key = services.new_key()
        elif envelope.key is not None and not envelope.hops:
            if _has_left(request):
                raise transient("Cannot process request, the client has closed its connection")
            if services.zone.value.level < receipts.RECEIPTS.level:
                receipts.require_level(services.call(request.name, SERVER, Current(services)))

    async def _check_failure(
        self, request: Request, reply: FailedReply, reign: tuple[int, int], *, is_repeatable: bool
    ) -> None:
        """Return if a leader's failure is the true answer.

        Raises:
            Leaderless: the call is worth another attempt.
            Failure: a repetition was refused, but the lost attempt may have run, or still may.
        """
        if reply.kind is FailureKind.REFUSED:
            is_open = request.lost_in == reign[0] or xmlrpc.fails_with(reply, Code.AUTHENTICATION)
            if request.lost and is_open:
                raise failures.lost("an answer was lost, and the repetition refused", writes=True)
        elif reply.kind is FailureKind.TRANSIENT:
            if request.lost or self._leader.reign() != reign or reply.attribute == TERM_HEADER:
                raise Leaderless(transient(failures.NO_LEADER))
        elif is_repeatable:
            if self._leader.reign() == reign:
                await self._leader.wait(self._now() + _STEP_DOWN_SECONDS, patience=math.inf)
            if self._leader.reign() != reign:
                raise Leaderless(failures.lost("leadership was lost", writes=True))

    @override
    def _judge(self, call: Request, reason: Exception) -> Failure:
        """Return what the client is told if ``reason`` ends its call.

        Raises:
            Failure: the call's sender holds it. Or the call used so much CPU time that it may have
                cost this server its leadership. That rule does not apply after a deliberate
                transfer, because every call seems expensive on a CPU-starved server.
        """
        envelope = call.envelope
        failure = _as_failure(reason)
        is_deposed = isinstance(reason, NotLeader) and not self._database.hands_over()
        if is_deposed and envelope.work.seconds > self._heavy_seconds:
            raise internal_error(failures.TOO_HEAVY) from None
        if failure.kind is FailureKind.UNKNOWN:
            call.lost_in = call.sent_in
        status = self._database.status()
        if envelope.term and (status.term != envelope.term or status.role is Role.FOLLOWER):
            failure.attribute = f"/{TERM_HEADER}"
            raise failure from None
        return failure

    @override
    def _deadline(self, call: Request) -> float:
        if call.deadline:
            return call.deadline
        if hops := call.envelope.hops:
            return self._now() + SUCCESSOR_TIMEOUT_SECONDS if hops < HOPS_MAX else -math.inf
        return self._leader.hold_until(is_lost=bool(call.lost))

    @override
    async def _wait(self, call: Request) -> bool:
        """Wait for a leader. Return False if none has appeared in time, or the client has left."""
        patience = 0.0 if call.sent_in not in (0, self._database.term) else AGAIN_SECONDS
        call.sent_in = 0
        # A read that waits although the trouble is known could not run here, so it is not woken.
        may_run_here = _is_plain_read(call) and self._now() >= self._troubled_until
        needs_none = self._has_disk_trouble if may_run_here else None
        may_go_on = await self._leader.wait(call.deadline, patience=patience, needs_none=needs_none)
        return may_go_on and not _has_left(call)

    def _has_disk_trouble(self) -> bool:
        """Return True if a server's disk is in trouble. All waiting reads share one check."""
        if (now := self._now()) >= self._next_check:
            self._next_check = now + _CHECK_SECONDS
            self._note_disk_trouble(self._database.overview())
        return now < self._troubled_until

    def _note_disk_trouble(self, zone: Overview) -> str:
        """Return ``_disk_trouble``. If there is any, let the leader's reads run here for a time."""
        if cause := _disk_trouble(zone):
            self._troubled_until = self._now() + AFTER_TROUBLE_SECONDS
        return cause

    @override
    def _is_repeatable(self, call: Request) -> bool:
        return not call.method.writes or (bool(call.key) and self._keeps_receipts(call))

    def _keeps_receipts(self, request: Request) -> bool:
        """Return True if every server that may run the write stores a receipt for its key."""
        return self._services.keeps_receipts(at_master=request.method.at_master)


def _as_failure(reason: Exception) -> Failure:
    """Convert one of ``Routing.INTERRUPTIONS`` into a failure."""
    if isinstance(reason, ProposalError):
        return failures.from_proposal(reason)
    return reason if isinstance(reason, Failure) else transient(failures.NO_LEADER)


def _is_plain_read(request: Request) -> bool:
    """Return True if the call only reads, and its client accepts a stale answer."""
    return not (request.method.writes or request.envelope.linearizable)


def _has_left(request: Request) -> bool:
    """Return True if the client's connection is closed, so that it may have given the call up.

    A closed connection looks like a half-closed one. That counts if a call with its client's key
    has been held, because the client may have repeated it elsewhere, and have been refused.
    """
    may_be_stale = bool(request.deadline) and request.envelope.key is not None
    connection = request.envelope.connection
    return connection is not None and (
        connection.transport is None
        or connection.transport.is_closing()
        or (may_be_stale and getattr(connection, "has_ended", False))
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
    """Raise ``Leaderless`` if this server is a candidate or is not ready to serve."""
    if status.role is Role.CANDIDATE:
        raise Leaderless(transient(failures.IN_ELECTION))
    if not status.serving:
        text = failures.NO_LEADER if status.role is Role.FOLLOWER else failures.REPLICATING
        raise Leaderless(transient(text))
