"""Passes the HTTP requests of calls to the dispatcher, and sends the answers within limits.

A long request is authenticated before it is read to its end, and a long answer is streamed.
``work`` identifies whose share of CPU time and memory a call uses.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import closing
from functools import partial
from typing import Any, Protocol

import structlog
from aiohttp import HttpVersion11, web

from oned.api.bodies import SMALL, Bodies, Refused
from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import (
    CONSISTENCY_HEADER,
    HOPS_HEADER,
    HOPS_MAX,
    LINEARIZABLE,
    NOT_RUN_HEADER,
    STALE,
    TERM_HEADER,
)
from oned.api.long_answers import Streamed
from oned.api.services import Services
from oned.api.simple_http import SimpleConnection
from oned.api.steps.request import Envelope
from oned.api.xmlrpc import write_fault
from oned.base.errors import StorageError
from oned.model.calls.failures import FailureKind
from oned.model.calls.replies import failed, failure_headers, headers_of
from oned.model.calls.values import Fault, FaultCode
from oned.net.disconnects import Connection
from oned.net.protocols import Refusal
from oned.resources.accounts import receipts
from oned.transactions.fair_scheduling import Work, pause

BODY_MAX = 2 * 2**20
"""Maximum bytes of a request, even if MESSAGE_SIZE allows more.

A change is one log entry. A megabyte takes each server about 20 ms, and on a slow disk longer than
the election timeout. etcd allows 1.5 MiB for the same reason.
"""

ANSWER_SECONDS = 60.0
"""Deadline for a client to read a long answer.

The answer holds a read snapshot, which keeps the write-ahead log from being reset.
"""

STALL_SECONDS = 15.0
"""How long a client may stall while it reads a long answer."""

NOT_RUN = {NOT_RUN_HEADER: "1", **failure_headers(FailureKind.REFUSED)}
"""The headers of a response to a request that had no effect."""

TRY_AGAIN = NOT_RUN | failure_headers(FailureKind.TRANSIENT)

_CONTENT_TYPE = "text/xml"
_log = structlog.get_logger()


class _SetBusy(Protocol):
    def __call__(self, protocol: object, *, is_busy: bool, is_stream: bool = False) -> None:
        """Mark a connection as busy, which protects it from eviction, or as idle again."""


class HttpCalls:
    """Serves and tracks calls, whether they came through aiohttp or a ``SimpleConnection``.

    Attributes:
        body_max: the maximum size of a request's body, in bytes.
        is_stopping: once it is set, each answer closes its connection.
        set_busy: protects a connection from eviction. ``ApiServer.start`` assigns the listener's
            method.
        refusal_for: returns the answer to a connection that may no longer use plain HTTP. It is
            the listener's too.
    """

    set_busy: _SetBusy
    refusal_for: Callable[[object], Refusal | None]

    def __init__(self, services: Services, dispatcher: Dispatcher) -> None:
        limits = services.config.xmlrpc
        self.body_max = min(limits.message_size, BODY_MAX)
        self.is_stopping = False
        self._database = services.database
        self._turns = services.turns
        self._clients = services.clients
        self._disconnects = services.disconnects
        self._rejected = services.metrics.reject
        self._dispatcher = dispatcher
        self._bodies = Bodies(self.body_max, limits.timeout_seconds, self._check_long_call)
        self._in_progress: set[asyncio.Task[Any]] = set()
        self._all_answered = asyncio.Event()

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer a request that aiohttp has parsed."""
        if request.method != "POST":
            return web.Response(
                status=405,
                text="Calls are sent with POST\n",
                headers={"Allow": "POST", **NOT_RUN},
            )
        task = request.task
        # A write's task keeps running if the client disconnects.
        self._in_progress.add(task)
        address = self._clients.address(request)
        work = Work(self._turns.account(address), address=address)
        try:
            response = await self._turns.run(work, self._answer(request, work))
        finally:
            self._answered(task)
        if self.is_stopping or self._database.is_removed:
            response.force_close()
        return response

    async def handle_simple(self, connection: SimpleConnection, body: bytes) -> None:
        """Dispatch a call that ``simple_http`` has read, and send the answer on ``connection``.

        Such a request is a short POST with well-formed headers, so it needs none of the checks of
        ``handle``.
        """
        if refusal := self.refusal_for(connection.handler):
            connection.refuse(refusal.encode())
            return
        task = asyncio.current_task()
        turns = self._turns
        assert task is not None
        self._in_progress.add(task)
        self.set_busy(connection.handler, is_busy=True)
        head = connection.head
        vouched = head.client and self._clients.verified(head.client)
        address = vouched or self._clients.behind(connection.address, head.forwarded_for)
        work = Work(turns.account(address), address=address)
        try:
            envelope = Envelope(
                body,
                work,
                head.hops,
                connection=connection,
                is_vouched=bool(vouched),
                key=connection.key,
                term=head.term,
            )
            answer = await turns.run(work, self._dispatcher.answer(envelope))
            if not isinstance(answer, bytes):
                with closing(answer):
                    if not await turns.run(
                        work, self._send_long(answer, connection.prepare, connection, connection)
                    ):
                        connection.abort()
        finally:
            self.set_busy(connection.handler, is_busy=False)
            self._answered(task)
        if self.is_stopping or self._database.is_removed:
            connection.stays_open = False
        if isinstance(answer, bytes):
            connection.respond(answer)

    async def wait_until_answered(self) -> None:
        """Wait until no call is in progress. The caller must have set ``is_stopping``."""
        while self._in_progress:
            self._all_answered.clear()
            await self._all_answered.wait()

    async def cancel(self, seconds: float) -> None:
        """Cancel the calls in progress, and wait up to ``seconds`` for them to send an error."""
        self._dispatcher.answer_cancelled_calls()
        for task in list(self._in_progress):
            task.cancel()
        if self._in_progress:
            await asyncio.wait(list(self._in_progress), timeout=seconds)

    def _answered(self, task: asyncio.Task[Any]) -> None:
        """Stop tracking a finished call.

        At shutdown, the last one wakes ``wait_until_answered``.
        """
        self._in_progress.discard(task)
        if self.is_stopping and not self._in_progress:
            self._all_answered.set()

    async def _answer(self, request: web.BaseRequest, work: Work) -> web.StreamResponse:
        """Read the request's body, dispatch the call, and return the HTTP response.

        A body that is too large, malformed or too slow gets an error response, and so does a long
        one without a valid session.
        """
        if (request.content_length or 0) > self._bodies.most:
            return self._too_large()
        try:
            body, is_complete = await self._bodies.start(request)
            if len(body) > self._bodies.most:
                return self._too_large()
            if is_complete and len(body) <= SMALL:
                return await self._call(request, body, work)
            async with self._bodies.long(request, body, work) as body:
                return await self._call(request, body, work)
        except Refused as refused:
            return refused.response
        except web.HTTPRequestEntityTooLarge:
            return self._too_large()
        except web.RequestPayloadError:
            return web.Response(status=400, text="The request is malformed\n", headers=NOT_RUN)
        except TimeoutError:
            self._rejected("request_too_slow")
            return web.Response(
                status=408, text="The request did not arrive in time\n", headers=TRY_AGAIN
            )

    async def _call(self, request: web.BaseRequest, body: bytes, work: Work) -> web.StreamResponse:
        """Dispatch a complete body, and build the HTTP response."""
        headers = request.headers
        consistency = headers.get(CONSISTENCY_HEADER, "").lower()
        protocol = request.protocol
        self.set_busy(protocol, is_busy=True)
        try:
            envelope = Envelope(
                body,
                work,
                hops=_hops(headers.get(HOPS_HEADER)),
                term=_term(headers.get(TERM_HEADER, "")),
                linearizable=consistency == LINEARIZABLE,
                stale=consistency == STALE,
                connection=protocol,
                is_chunked=request.version >= HttpVersion11,
                is_vouched=bool(self._clients.vouched(request)),
                key=", ".join(keys) if (keys := headers.getall(receipts.HEADER, ())) else None,
            )
            answer = await self._dispatcher.answer(envelope)
            if not isinstance(answer, bytes):
                with closing(answer):
                    return await self._stream(request, answer)
            return _response(answer)
        finally:
            self.set_busy(protocol, is_busy=False)

    async def _stream(self, request: web.BaseRequest, answer: Streamed) -> web.StreamResponse:
        """Stream an answer through aiohttp, and return the response.

        Abort the connection on error.
        """
        response = web.StreamResponse()
        response.content_type = _CONTENT_TYPE
        send_headers = partial(response.prepare, request)
        if not await self._send_long(answer, send_headers, response, request.protocol):
            response.force_close()
            if request.transport is not None:
                request.transport.abort()
        return response

    async def _send_long(
        self,
        answer: Streamed,
        send_headers: Callable[[], Awaitable[object]],
        response: web.StreamResponse | SimpleConnection,
        connection: Connection,
    ) -> bool:
        """Stream a long answer, generating it only as fast as the client reads.

        Returns:
            True if the answer was sent completely. On False the caller must abort the connection,
            which is the only way left to report the error.
        """

        async def send(pieces: Iterable[bytes]) -> None:
            """Write the pieces within the timeouts, and let other calls run between them."""
            with self._disconnects.watch(connection, is_responding=True) as watch:
                async with asyncio.timeout(ANSWER_SECONDS):
                    for piece in watch.with_probes(pieces):
                        if piece:
                            async with asyncio.timeout(STALL_SECONDS):
                                await response.write(piece)
                        await pause()

        try:
            await send_headers()
            await answer.write(send)
            async with asyncio.timeout(STALL_SECONDS):
                await response.write_eof()
        except (OSError, TimeoutError, StorageError) as error:
            self._rejected("answer_not_taken")
            _log.debug("a long answer was not sent to its end", error=str(error) or "too slow")
            return False
        return True

    async def _check_long_call(self, start: bytes, work: Work) -> web.Response | None:
        """Authenticate a long call from its first bytes, and return None if it may continue.

        Otherwise count the rejection, and return an error response that closes the connection.
        """
        refusal = await self._dispatcher.check_start(Envelope(start, work))
        if refusal is None:
            return None
        self._rejected("long_request_without_session")
        response = _response(refusal)
        response.force_close()
        return response

    def _too_large(self) -> web.Response:
        """Count an oversized request, and return a fault response that closes the connection."""
        self._rejected("request_too_large")
        fault = Fault(FaultCode.LIMIT, f"A request has {self._bodies.most} bytes at most")
        response = _response(failed(write_fault(fault), FailureKind.REFUSED))
        response.force_close()
        return response


def _response(answer: bytes) -> web.Response:
    """Wrap an encoded answer in an HTTP response, with headers for its failure or warnings."""
    return web.Response(body=bytes(answer), content_type=_CONTENT_TYPE, headers=headers_of(answer))


def _term(text: str) -> int:
    """Return the term in an ``X-One-Term`` header, or 0 if there is none."""
    return int(text[:20]) if text.isascii() and text.isdigit() else 0


def _hops(text: str | None) -> int:
    """Return how often a call was forwarded, given the value of its ``X-One-Hops`` header.

    Returns 0 without the header, and ``HOPS_MAX`` for any value other than "1" or "2".
    """
    if text is None:
        return 0
    return int(text) if text in ("1", "2") else HOPS_MAX
