"""Step 4 of an XML-RPC call: runs its method on this server.

A method's handler is the function that implements it, which ``oned.transactions`` may run more than
once. A *call event* describes a call to hooks and ZeroMQ subscribers.
"""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress
from functools import partial
from typing import Any

from oned.api import listings, shown_parts
from oned.api.logins.tickets import Ticket
from oned.api.long_answers import LongAnswers, is_short
from oned.api.services import Services
from oned.api.steps.authenticate import Authentication
from oned.api.steps.request import Request, Response
from oned.api.steps.route import Routing
from oned.api.xmlrpc import write_success
from oned.model.access.callers import Caller
from oned.model.accounts import users
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, FailureKind, action_error, zone_disabled
from oned.model.calls.registry import Method
from oned.model.common.lists import Listing, Stream
from oned.resources.accounts import receipts
from oned.resources.hooks import call_events
from oned.transactions import slicing
from oned.transactions.changes import Changes
from oned.transactions.shares import Payer

_REPORT_SECONDS = 1.0
"""How long a read waits for its hooks to be queued."""


class Execution:
    def __init__(
        self, services: Services, changes: Changes, authentication: Authentication, routing: Routing
    ) -> None:
        self._services = services
        self._changes = changes
        self._authentication = authentication
        self._routing = routing
        self._long_answers = LongAnswers()

    def execute(self, request: Request, caller: Caller) -> Awaitable[Response]:
        """Validate the parameters, and return an awaitable that runs the method.

        The awaitable returns the encoded success response, or a stream if that is long.

        Raises:
            Fault: the parameters are wrong.
            Failure: the call is refused or fails.
            TemplateError: a template is invalid.
            ProposalError: a write could not be committed, or its outcome is unknown.
            NotLeader, PassToNewLeader: nothing was changed, and the next leader may run the call.
        """
        services = self._services
        method = request.method
        services.check_level(method)
        arguments = method.bind(request.parameters)
        if method.writes:
            self._refuse_encrypted_credentials(method, arguments)
            check_session = partial(self._authentication.check_session, request)
            if request.key:
                once = _once(request, arguments)
                if request.parts:
                    method = shown_parts.only_for(method, request.parts)
                return self._changes.keyed.carry_out(method, arguments, caller, check_session, once)
            return self._changes.carry_out(method, arguments, caller, check_session)
        if not method.when_disabled and services.zone_disabled:
            raise zone_disabled()
        attempt = partial(self._read, request, arguments)
        return slicing.read(services, method.name, caller, attempt)

    def _refuse_encrypted_credentials(self, method: Method, arguments: list[Any]) -> None:
        """Raise ``Failure`` if a template has a credential as a server without the key shows it.

        A client that writes back what it has read would replace the credential by that text.
        """
        for position, parameter in enumerate(method.parameters):
            if parameter.is_template and self._services.observed.has_marker(arguments[position]):
                raise action_error(
                    "Nothing was changed: the template has an encrypted credential (oned-sealed:),"
                    " as a server without one_key shows it. Read the object from the leader"
                )

    async def answer_after_logout(self, request: Request, failure: Failure) -> bytes | None:
        """Return the first answer to a repeated write that has ended its own session, or None.

        ``failure`` is that of the login. A slave zone asks its master only after a refusal, so that
        the limits on wrong passwords apply.

        Raises:
            Failure: a transient one, if the master cannot tell.
        """
        keyed = self._changes.keyed
        method = request.method
        once = _once(request, arguments := method.bind(request.parameters))
        session = request.session or ""
        reader = self._services.database.reader
        named = Ticket.parse(session) or users.by_name(reader, session.partition(":")[0])
        uid = -1 if named is None else named.uid if isinstance(named, Ticket) else named.oid
        response = keyed.after_logout(once, uid)
        if response is None and failure.kind is FailureKind.REFUSED:
            if method.at_master and keyed.recall:
                return await keyed.recall(method, arguments, once, uid)
        return response

    async def _read(self, request: Request, arguments: list[Any], call: Call) -> Response:
        """Run a read method, and return its encoded response, or a stream if the answer is long.

        Also publishes the call's event if a hook or subscriber wants it, and audits a read that
        reveals secrets.
        """
        method = request.method
        call.reveal = self._services.audit.read_recorder(call.author, method, arguments)

        def read() -> Any:
            """Run the handler and return its answer, with a list as a string or a stream."""
            answer = method.handler(call, *arguments)
            is_list = isinstance(answer, (Listing, Stream))
            return listings.read(answer, self._services.database.reader) if is_list else answer

        is_watched = self._changes.outbox.wants(method.name)
        events = call_events.Request(method, arguments, arguments) if is_watched else None
        try:
            answer = read()
        except Failure as failure:
            if events:
                await self._report(events.failed(call, failure), request, call.caller)
            raise
        if events:
            await self._report(events.succeeded(call, answer), request, call.caller)
        if is_short(answer):
            return write_success(answer)
        admission = self._long_answers.take(Payer.of(call.caller), answer, read)
        del answer  # A call that waits for memory must not hold its answer.
        return await admission

    async def _report(self, event: call_events.CallEvent, request: Request, caller: Caller) -> None:
        """Publish a read's event and have its hooks queued, ignoring failures and timeouts.

        Only the leader can queue hooks, so a follower repeats the call there if it triggers one.
        """
        is_follower = not self._services.database.leads()
        with suppress(Failure, TimeoutError):  # Reads work without a leader.
            async with asyncio.timeout(_REPORT_SECONDS):
                await self._changes.report(event, caller)
                if is_follower and request.name in self._changes.outbox.triggers:
                    await self._routing.forward(request)


def _once(request: Request, arguments: list[Any]) -> receipts.Once:
    session, term = request.session or "", request.envelope.term
    return receipts.Once(request.key, request.method.name, arguments, session, term)
