"""Handles a call from request bytes to response bytes.

The steps are: parse, authenticate, log, execute or forward, answer. Their order and the messages
are OpenNebula's, except that a change with an unknown outcome is never reported as failed.
"""

from __future__ import annotations

import asyncio
from contextlib import nullcontext, suppress
from typing import Any

import structlog
from msgspec import Struct

from oned.api import listings
from oned.api.forwarding import HOPS_MAX, SLOW_METHODS, Forwarder
from oned.api.freshness import REMOVED, Tables
from oned.api.leader import Leader
from oned.api.logins.authenticator import NoUsers, TooManyGuesses
from oned.api.long_answers import LongAnswer, LongAnswers, is_short
from oned.api.services import Services
from oned.api.xmlrpc import (
    PIECE,
    MethodCall,
    parse_call,
    parse_in_pieces,
    parse_start,
    write_answer,
    write_failure,
    write_fault,
    write_success,
)
from oned.errors import (
    NotLeader,
    ProposalError,
    StorageError,
    TemplateError,
)
from oned.model.access.callers import Caller
from oned.model.accounts import users
from oned.model.calls import failures
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, from_proposal, internal_error, lost
from oned.model.calls.registry import INTROSPECTION, MULTICALL, Method, Registry, Where
from oned.model.calls.slices import Unfinished
from oned.model.calls.values import Fault, FaultCode
from oned.model.common.lists import Listing, Stream
from oned.raft.types import RaftStatus, Role
from oned.resources.hooks.call_events import CallEvent, Request
from oned.transactions.changes import Changes
from oned.transactions.effects import PassToNewLeader
from oned.transactions.facts import Current
from oned.transactions.fair_scheduling import Work, pause
from oned.transactions.slicing import LongWork

UNKNOWN_METHOD = "unknown"
"""Metric label for methods that do not exist, so that callers cannot create labels."""

SUCCESSOR_TIMEOUT_SECONDS = 3.0
"""How long a call waits for a new leader after this server has stepped down."""

LEADERLESS_SECONDS = 0.5
"""How long a call waits while no leader is ready. A leadership transfer takes less."""

CALLS_EACH = 1024
"""Calls in progress for one user who is no administrator: a quarter of each shared queue.

The limit on connections does not bound them, since a call goes on when its client hangs up.
"""

_ANY_METHOD = "one.system.version"
"""Stands for a long multicall while its first session is checked."""

_POLL_SECONDS = 0.02
_REPORT_SECONDS = 1.0
_DEBUG_LEVEL = 3

_log = structlog.get_logger()


class Envelope(Struct, frozen=True):
    """A request body with its metadata.

    Attributes:
        body: the raw request.
        hops: how often it was forwarded.
        linearizable: a read fails unless a leader confirms that it is up to date.
        stale: a read does not wait for that confirmation.
        work: the call's CPU time, and the account that is charged.
    """

    body: bytes
    work: Work
    hops: int = 0
    linearizable: bool = False
    stale: bool = False


class Dispatcher:
    """Answers calls. One for each server.

    Attributes:
        is_stopping: if set, cancelled calls still get an answer.
    """

    def __init__(self, services: Services, registry: Registry, forwarder: Forwarder) -> None:
        self._services = services
        self._now = services.sources.now
        self._registry = registry
        self._forwarder = forwarder
        self.changes = Changes(services)
        self.leader = Leader(services, forwarder)
        self._long_answers = LongAnswers()
        self._heavy_seconds = services.config.raft.election_timeout_ms / 2000
        self._in_progress: dict[int, int] = {}
        self.is_stopping = False
        self._logs_calls = services.config.log.debug_level >= _DEBUG_LEVEL

    async def refusal(self, start: bytes, work: Work) -> bytes | None:
        """Authenticate a long call from its first bytes. Return an error response, or None."""
        name = UNKNOWN_METHOD
        try:
            parsed = parse_start(start)
            is_multicall = parsed.name == MULTICALL
            method = self._registry.get(_ANY_METHOD if is_multicall else parsed.name)
            name = parsed.name
            self._recognize(parsed, work)
            await self._catch_up_for_login(work)
            await self._ask_directory(parsed, work)
            self._authenticate(method, parsed, work)
        except Fault as fault:
            answer, outcome = write_fault(fault), "fault"
        except (Failure, StorageError) as error:
            failure = error if isinstance(error, Failure) else internal_error(failures.NO_DATABASE)
            answer, outcome = self._failed(method, failure)
            if is_multicall:  # Its client expects an array of results.
                answer = write_fault(Fault(FaultCode.REFUSED, failure.text))
        else:
            return None
        self._services.metrics.call(name, outcome, 0.0)
        return answer

    async def answer(self, envelope: Envelope) -> bytes | LongAnswer:
        """Answer one call. Errors become responses too."""
        answer = await self.receive(envelope)
        if isinstance(answer, MethodCall):
            return write_fault(Fault(FaultCode.REFUSED, f"Recursive {MULTICALL} is forbidden"))
        return answer

    async def receive(self, envelope: Envelope) -> bytes | LongAnswer | MethodCall:
        """Like ``answer``, but return a multicall for ``oned.api.multicall`` to run."""
        started = self._now()
        name, outcome = UNKNOWN_METHOD, "fault"
        answer: bytes | LongAnswer | MethodCall
        try:
            body = envelope.body
            parsed = parse_call(body) if len(body) <= PIECE else await _parse_long(body)
            if parsed.name == MULTICALL:
                name, answer, outcome = MULTICALL, parsed, "success"
            elif parsed.name in INTROSPECTION:
                name = parsed.name
                answer = write_answer(self._registry.introspect(name, parsed.parameters))
                outcome = "success"
            else:
                method = self._registry.get(parsed.name)
                name = method.name
                answer, outcome = await self._answer(method, parsed, envelope)
        except Fault as fault:
            answer = write_fault(fault)
        self._services.metrics.call(name, outcome, self._now() - started)
        return answer

    async def _answer(
        self, method: Method, parsed: MethodCall, envelope: Envelope
    ) -> tuple[bytes | LongAnswer, str]:
        """Run a call that takes a session. Return its answer, and its outcome for metrics."""
        try:
            answer = await self._run(method, parsed, envelope)
        except Failure as failure:
            return self._failed(method, failure)
        except ProposalError as error:
            return self._failed(method, from_proposal(error))
        except TemplateError as error:
            return self._failed(method, internal_error(str(error)))
        except Fault:
            raise
        except asyncio.CancelledError:
            if not self.is_stopping:
                raise
            _let_go_on()
            return self._failed(method, lost("this server stops", writes=method.writes))
        except Exception:  # noqa: BLE001  # the root of a call: it is answered whatever happens
            _log.exception("a call failed unexpectedly", method=method.name)
            return self._failed(
                method, internal_error("Internal error, see the log of this server")
            )
        return answer, "success"

    def _failed(self, method: Method, failure: Failure) -> tuple[bytes, str]:
        text = f"[{method.name}] {failure.text}"
        if self._logs_calls:
            _log.debug("call failed", method=method.name, code=failure.code.name, text=text)
        return write_failure(text, failure.code, failure.object_id), failure.code.name.lower()

    async def _run(
        self, method: Method, parsed: MethodCall, envelope: Envelope
    ) -> bytes | LongAnswer:
        # The usual case needs neither waiting nor routing.
        is_local = self._services.database.leads(is_confirmed=method.linearizable)
        try:
            # First, because the session is checked against the same tables.
            tables = None if is_local else await self._catch_up(method, parsed, envelope)
            if self._services.ask_directory:
                await self._ask_directory(parsed, envelope.work)
            caller = self._authenticate(method, parsed, envelope.work)
        except StorageError as error:
            raise internal_error(failures.NO_DATABASE) from error
        uid, in_progress = caller.uid, self._in_progress
        count = in_progress.get(uid, 0)
        if count >= CALLS_EACH and not caller.is_admin:
            raise internal_error(
                f"Cannot process request, you have {CALLS_EACH} calls in progress, try again"
            )
        in_progress[uid] = count + 1
        try:
            if tables is not None:
                forwarded = await self._route(method, envelope, caller, tables)
                if forwarded is not None:
                    return forwarded
            return await self._execute(method, parsed, envelope, caller)
        except NotLeader:
            # Nothing was changed, so the next leader may run the call, unless it is so expensive
            # that it may have cost this server its leadership.
            if envelope.work.seconds > self._heavy_seconds:
                raise internal_error(failures.TOO_HEAVY) from None
            return await self._forward(method, envelope, wait=SUCCESSOR_TIMEOUT_SECONDS)
        except PassToNewLeader:
            return await self._forward(method, envelope, wait=SUCCESSOR_TIMEOUT_SECONDS)
        finally:
            if count := in_progress.pop(uid) - 1:
                in_progress[uid] = count

    async def _route(
        self, method: Method, envelope: Envelope, caller: Caller, tables: Tables
    ) -> bytes | None:
        """Forward the call and return the leader's answer; None if it is to run here."""
        must = _must_be_true_now(method, envelope)
        status = self._services.database.status()
        if status.role is Role.FOLLOWER and method.where is Where.LEADER:
            async with nullcontext() if caller.is_admin else self._forwarder.turn(caller.uid):
                return await self._forward(method, envelope, wait=LEADERLESS_SECONDS)
        if must or method.where is Where.LEADER:
            _refuse_while_useless(status)
            if must and tables is not Tables.CURRENT:
                return await self._forward(method, envelope, wait=SUCCESSOR_TIMEOUT_SECONDS)
        elif tables is Tables.BEHIND:
            with suppress(Failure):  # an unreachable leader counts as none
                return await self._forward(method, envelope, wait=0)
        return None

    async def _until_decided(self) -> None:
        """Wait briefly while an election is in progress or a new leader is not ready."""
        database = self._services.database
        deadline = self._now() + LEADERLESS_SECONDS
        while (  # noqa: ASYNC110 - the database has no event for this
            _is_undecided(database.status()) and self._now() < deadline
        ):
            await asyncio.sleep(_POLL_SECONDS)

    async def _catch_up(self, method: Method, parsed: MethodCall, envelope: Envelope) -> Tables:
        """Wait until this server's tables are as recent as the call needs them."""
        database, freshness = self._services.database, self._services.freshness
        if database.is_removed:
            return Tables.UNCONFIRMED
        self._recognize(parsed, envelope.work)
        if method.where is Where.LEADER:
            await self._catch_up_for_login(envelope.work)
            await self._until_decided()
            if method.linearizable and database.status().role is not Role.FOLLOWER:
                return await freshness.confirm()
        elif _must_be_true_now(method, envelope):
            await self._until_decided()
            return await freshness.confirm()
        elif method.linearizable and not envelope.stale:
            return await freshness.catch_up()
        return Tables.UNCONFIRMED

    def _recognize(self, parsed: MethodCall, work: Work) -> None:
        """Charge a known session's user before the call waits: anonymous work is throttled."""
        services, database = self._services, self._services.database
        session = parsed.parameters[0] if parsed.parameters else None
        if not isinstance(session, str):
            return
        version = database.table_version(users.KIND.table)
        if caller := services.authenticator.known(
            session, reader=database.reader, version=version, address=work.address
        ):
            work.account, work.is_authenticated = services.turns.account(caller.uid), True

    async def _catch_up_for_login(self, work: Work) -> None:
        """Catch up before a follower checks a new session: its user or password may be new too."""
        if not work.is_authenticated and self._services.database.status().role is Role.FOLLOWER:
            await self._services.freshness.confirm()

    async def _ask_directory(self, parsed: MethodCall, work: Work) -> None:
        session = parsed.parameters[0] if parsed.parameters else None
        if self._services.ask_directory and isinstance(session, str):
            await self._services.ask_directory(session, work.address)

    def _authenticate(self, method: Method, parsed: MethodCall, work: Work) -> Caller:
        """Authenticate the caller, and charge the rest of the call to their account.

        Raises:
            Fault: there is no session.
            Failure: the session is invalid, or this server was removed from its zone.
        """
        if not parsed.parameters or not isinstance(parsed.parameters[0], str):
            raise Fault(FaultCode.TYPE, f"Parameter 0 of {method.name}, the session, is a string")
        services = self._services
        if services.database.is_removed:
            raise internal_error(REMOVED)
        try:
            caller = services.authenticator.caller(
                parsed.parameters[0],
                reader=services.database.reader,
                version=services.database.table_version(users.KIND.table),
                address=work.address,
            )
        except NoUsers as error:
            raise internal_error(f"Cannot process request, {error}") from None
        except TooManyGuesses as error:
            text = f"{failures.UNAUTHENTICATED} {error}"
            raise Failure(Code.AUTHENTICATION, text) from None
        if self._logs_calls:
            _log.debug(
                "call",
                method=method.name,
                uid=caller.uid if caller else -1,
                parameters=method.loggable(
                    parsed.parameters[1:], services.config.xmlrpc.log_result_length
                ),
            )
        if caller is None:
            raise Failure(Code.AUTHENTICATION, failures.UNAUTHENTICATED)
        work.account, work.is_authenticated = services.turns.account(caller.uid), True
        return caller

    async def _execute(
        self, method: Method, parsed: MethodCall, envelope: Envelope, caller: Caller
    ) -> bytes | LongAnswer:
        """Run the method on this server."""
        services = self._services
        services.check_level(method)
        arguments = method.bind(parsed.parameters[1:])
        if method.writes:
            return await self.changes.carry_out(
                method,
                arguments,
                caller,
                lambda: self._authenticate(method, parsed, envelope.work),
            )
        if not method.when_disabled and services.zone_disabled:
            raise internal_error(failures.ZONE_DISABLED)
        with LongWork(services, caller.uid) as long_work:
            while True:
                call = long_work.join(services.call(method.name, caller, Current(services)))
                try:
                    return await self._read(method, arguments, envelope, call)
                except Unfinished as unfinished:
                    await long_work.resume(unfinished)

    async def _read(
        self, method: Method, arguments: list[Any], envelope: Envelope, call: Call
    ) -> bytes | LongAnswer:
        services, caller = self._services, call.caller

        def read() -> Any:
            answer = method.handler(call, *arguments)
            is_list = isinstance(answer, (Listing, Stream))
            return listings.read(answer, services.database.reader) if is_list else answer

        outbox = self.changes.outbox
        request = Request(method, arguments, arguments) if outbox.wants(method.name) else None
        try:
            answer = read()
        except Failure as failure:
            if request:
                await self._report(request.failed(call, failure), method, envelope, caller)
            raise
        if request:
            await self._report(request.succeeded(call, answer), method, envelope, caller)
        if is_short(answer):
            return write_success(answer)
        return await self._long_answers.take(caller.uid, answer, read)

    async def _report(
        self, event: CallEvent, method: Method, envelope: Envelope, caller: Caller
    ) -> None:
        """Report a read. Only the leader can queue its hooks, so a follower repeats it there."""
        is_follower = not self._services.database.leads()
        with suppress(Failure, TimeoutError):  # reads work without a leader
            async with asyncio.timeout(_REPORT_SECONDS):
                await self.changes.report(event, caller)
                if is_follower and method.name in self.changes.outbox.triggers:
                    await self._forward(method, envelope, wait=0)

    async def _forward(self, method: Method, envelope: Envelope, *, wait: float) -> bytes:
        """Forward the call, and return the leader's answer unchanged.

        Raises:
            Failure: there is no leader, or it does not answer.
        """
        if envelope.hops >= HOPS_MAX:
            raise internal_error(failures.NO_LEADER)
        endpoint = await self.leader.endpoint(wait)
        if endpoint is None:
            raise internal_error(failures.NO_LEADER)
        return await self._forwarder.forward(
            endpoint,
            envelope.body,
            hops=envelope.hops,
            writes=method.writes,
            linearizable=envelope.linearizable,
            is_slow=method.name in SLOW_METHODS,
        )


async def _parse_long(body: bytes) -> MethodCall:
    """Parse a long call, yielding to the event loop.

    Raises:
        Fault: the body is not a valid call.
    """
    steps = parse_in_pieces(body)
    while True:
        try:
            next(steps)
        except StopIteration as end:
            parsed: MethodCall = end.value
            return parsed
        await pause()


def _let_go_on() -> None:
    """Withdraw the current task's cancellation, so that it can still send an answer."""
    task = asyncio.current_task()
    assert task is not None
    task.uncancel()


def _must_be_true_now(method: Method, envelope: Envelope) -> bool:
    """Whether the call requires a linearizable read."""
    return method.linearizable and (envelope.linearizable or method.where is Where.LEADER)


def _is_undecided(status: RaftStatus) -> bool:
    return status.role is Role.CANDIDATE or (
        status.role is not Role.FOLLOWER and not status.serving
    )


def _refuse_while_useless(status: RaftStatus) -> None:
    """Refuse a call that needs a leader while none is ready.

    Raises:
        Failure: the caller may try again.
    """
    if status.role is Role.CANDIDATE:
        raise internal_error(failures.IN_ELECTION)
    if not status.serving:
        raise internal_error(
            failures.NO_LEADER if status.role is Role.FOLLOWER else failures.REPLICATING
        )
