"""Takes an XML-RPC call from request bytes to response bytes, through the modules in ``steps``.

The order of checks and the messages are OpenNebula's, except that a change with an unknown outcome
is never reported as failed.
"""

import asyncio
from contextlib import AbstractContextManager, nullcontext

from oned.api.forwarding import Forwarder
from oned.api.freshness import Tables
from oned.api.leader import Leader
from oned.api.logins.authenticator import LacksKey
from oned.api.services import Services
from oned.api.steps import parse
from oned.api.steps.answer import Answering
from oned.api.steps.authenticate import Authentication, CallsInProgress
from oned.api.steps.execute import Execution
from oned.api.steps.request import Envelope, Request, Response, SystemRequest
from oned.api.steps.route import Routing
from oned.api.steps.system import SystemMethods
from oned.model.calls.failures import Code, Failure, FailureKind, Leaderless
from oned.model.calls.registry import Registry, Where
from oned.model.calls.values import Fault
from oned.transactions.changes import Changes

_UNWATCHED = nullcontext()
_UNCHECKED = "unchecked sessions"
"""Such calls share one user's connections, since anyone can send them."""

_NEWLINE_CHUNK = b"1\r\n\n\r\n"


class Dispatcher:
    """Answers XML-RPC calls. Each server has one instance."""

    def __init__(self, services: Services, registry: Registry, forwarder: Forwarder) -> None:
        self.changes = Changes(services)
        self.leader = Leader(services, forwarder)
        self._registry = registry
        self._disconnects = services.disconnects
        self._leads = services.database.leads
        self._now = services.sources.now
        self._system = SystemMethods(registry, services.turns, self.answer)
        self._authentication = Authentication(services)
        self._in_progress = CallsInProgress()
        self._routing = Routing(services, self.leader, forwarder)
        self._execution = Execution(services, self.changes, self._authentication, self._routing)
        self._answering = Answering(services)

    async def answer(self, envelope: Envelope) -> Response:
        """Parse, authenticate, route, execute and answer one call. Errors become responses.

        A call that a change of the leader interrupts is held, and begins again.
        """
        started = self._now()
        request = None
        try:
            request = await parse.whole(envelope, self._registry)
            if isinstance(request, SystemRequest):  # It has no session, and runs on any server.
                return self._answering.success(request, self._system.execute(request), started)
            try:
                response = await self._attempt(request)
            except Routing.INTERRUPTIONS as reason:
                await self._routing.hold(request, reason)
                response = None
            if response is None:
                response = await self._routing.run(request, self._attempt)
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - the root of a call
            caller = request.caller if isinstance(request, Request) else None
            return self._answering.error(request, error, started, caller)
        return self._answering.success(request, response, started)

    async def _attempt(self, request: Request) -> Response:
        """Authenticate, route and execute a call once, and return its response."""
        tables = Tables.UNASKED
        try:
            caller, tables = await self._authentication.authenticate(request)
            request.caller = caller
            self._in_progress.add(caller)
            try:
                if request.method.writes and tables is Tables.LEADING:
                    return await self._execution.execute(request, caller)
                with self._watch_client(request):
                    forwarded = await self._routing.route(request, caller, tables)
                    if forwarded is None:
                        return await self._execution.execute(request, caller)
                    return forwarded
            finally:
                self._in_progress.remove(caller)
        except Failure as failure:
            return await self._recover(request, failure, tables)

    async def _recover(self, request: Request, failure: Failure, tables: Tables) -> bytes:
        """Return the true answer to a call that has failed here, or raise the failure.

        The leader can check a session for which this server lacks the key. And a repeated write
        may have ended its own session.
        """
        if isinstance(failure, LacksKey) and self._routing.may_forward_unchecked(request):
            return await self._routing.forward(request, _UNCHECKED)
        if failure.code is Code.AUTHENTICATION and request.key:
            response = await self._execution.answer_after_logout(request, failure)
            if response is not None:
                return response
        if request.method.where is Where.ANYWHERE:
            tables.qualify(failure)
        elif failure.code is Code.AUTHENTICATION and failure.kind is FailureKind.TRANSIENT:
            if not (self.leader.followed() or self._leads()):  # The next leader may know the user.
                raise Leaderless(failure)
        raise failure

    def _watch_client(self, request: Request) -> AbstractContextManager[object]:
        """Return a context manager that cancels a read-only call if its client disconnects.

        It does nothing for a write, a call without a connection, or a forwarded read that triggers
        a hook. A follower that has served such a read repeats it here only to have the hook queued,
        and may disconnect before that is done.
        """
        envelope = request.envelope
        if request.method.writes or envelope.connection is None:
            return _UNWATCHED
        if envelope.hops and request.name in self.changes.outbox.triggers:
            return _UNWATCHED
        if not envelope.is_responding:
            return self._disconnects.watch(envelope.connection)
        # XML allows whitespace between the results of a multicall.
        filler = _NEWLINE_CHUNK if envelope.is_chunked else b"\n"
        return self._disconnects.watch(envelope.connection, is_responding=True, filler=filler)

    async def check_start(self, start: Envelope) -> bytes | None:
        """Authenticate a large request from its first bytes, before the rest is read.

        Returns None if the request may continue, and otherwise the encoded error response.
        """
        request = None
        try:
            request = parse.start(start, self._registry)
            await self._authentication.authenticate_early(request)
        except (Fault, Failure) as error:
            return self._answering.error(request, error, started=None)
        return None

    def refuse_queued_calls(self) -> None:
        """Begin shutdown: multicalls refuse the calls that they have not started."""
        self._system.is_stopping = True

    def answer_cancelled_calls(self) -> None:
        """Make calls that are cancelled from now on answer their clients with an error.

        Call this at shutdown, before the calls in progress are cancelled.
        """
        self._answering.is_stopping = True
