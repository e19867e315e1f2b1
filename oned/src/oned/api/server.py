"""The HTTP server of the public port. It passes calls to the dispatcher."""

from __future__ import annotations

import asyncio
import resource
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import structlog
from aiohttp import HttpVersion11, web

from oned.api import ldap_logins, plain_http
from oned.api.bodies import SMALL, Bodies, Refused
from oned.api.channels import backups, tunnels, uploads
from oned.api.channels.onegate import routes
from oned.api.channels.onegate.server import OneGate
from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import (
    CONSISTENCY_HEADER,
    HOPS_HEADER,
    HOPS_MAX,
    LINEARIZABLE,
    NOT_RUN_HEADER,
    STALE,
    Forwarder,
)
from oned.api.long_answers import Streamed
from oned.api.metrics import Metrics
from oned.api.plain_http import PlainConnection
from oned.api.services import Services
from oned.api.short_response import ShortResponse
from oned.api.steps.request import Envelope
from oned.api.xmlrpc import write_fault
from oned.clock_and_rng import SYSTEM, Sources
from oned.config import Config
from oned.errors import StorageError
from oned.model.calls.registry import Registry
from oned.model.calls.values import Fault, FaultCode, Warned
from oned.net.listener import Listener
from oned.net.tls import Certificates
from oned.resources.catalogue import all_methods
from oned.template import warnings
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.fair_scheduling import Work, pause

PATH = plain_http.PATH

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

STOP_SECONDS = 2.0
"""How long shutdown waits for calls in progress before it answers them with an error."""

_POLL_SECONDS = 0.01
_LINGER_POLLS = 30
"""Polls during which shutdown still answers one last call on each open connection.

A connection that is closed as its client sends the next call leaves it without an answer.
"""

_GRACE_SECONDS = 0.5
"""How long shutdown then waits for the last answers to be sent."""

_NOT_RUN = {NOT_RUN_HEADER: "1"}

_Route = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

_CONTENT_TYPE = "text/xml"
_log = structlog.get_logger()


class Internals(NamedTuple):
    """The parts of the API that the console builds on."""

    services: Services
    registry: Registry
    dispatcher: Dispatcher
    forwarder: Forwarder
    tunnels: tunnels.Tunnels
    uploads: uploads.Uploads


class ApiServer:
    """XML-RPC on ``LISTEN_ADDRESS:PORT``.

    Args:
        database: the replicated database.
        config: oned.conf.
        sources: clocks and random numbers.
        metrics: where calls are counted.
        registry: the methods to serve; by default all.
        forwarder: sends calls to the leader.
        certificates: if given, the port accepts only HTTPS.
        keys: files that may hold the key of encrypted attributes.
    """

    def __init__(
        self,
        database: ReplicatedDatabase,
        config: Config,
        *,
        sources: Sources = SYSTEM,
        metrics: Metrics | None = None,
        registry: Registry | None = None,
        forwarder: Forwarder | None = None,
        certificates: Certificates | None = None,
        keys: Sequence[Path] = (),
    ) -> None:
        self._database = database
        self._config = config
        self._certificates = certificates
        self._forwarder = forwarder or Forwarder(
            context=None if certificates is None else certificates.client
        )
        services = Services(database, config, sources=sources, keys=keys, metrics=metrics)
        self._turns = services.turns
        registry = registry or all_methods()
        self._dispatcher = Dispatcher(services, registry, self._forwarder)
        self.changes = self._dispatcher.changes
        self._tunnels = tunnels.Tunnels(services)
        self._onegate = OneGate(services, routes.Routes(services, registry, self._dispatcher))
        uploading = uploads.Uploads(services)
        self._routes: dict[str, _Route] = {
            uploads.PATH: uploading.answer,
            backups.PATH: backups.Backups(services).answer,
            tunnels.PATH: self._tunnels.answer,
            routes.PATH: self._onegate.answer_follower,
        }
        if config.uses_ldap():
            directory = ldap_logins.DirectoryLogins(services, self.changes, self._dispatcher.leader)
            services.ask_directory = directory.prepare
            self._routes[ldap_logins.PATH] = directory.answer_follower
        self.internals = Internals(
            services, registry, self._dispatcher, self._forwarder, self._tunnels, uploading
        )
        self._rejected = services.metrics.reject
        self._bodies = Bodies(
            min(config.xmlrpc.message_size, BODY_MAX),
            config.xmlrpc.timeout_seconds,
            self._check_long_call,
        )
        self._in_progress: set[asyncio.Task[Any]] = set()
        self._plain: set[PlainConnection] = set()
        self._all_answered = asyncio.Event()
        self._stopping = False
        self._shared_port_lock = asyncio.Lock()
        self._runner: web.ServerRunner | None = None
        self._listener: Listener | None = None

    def add_route(self, path: str, route: _Route) -> None:
        """Serve the requests whose first path segment is ``path``."""
        self._routes[path] = route

    async def start(self) -> None:
        """Listen.

        Raises:
            OSError: the address cannot be bound.
        """
        limits = self._config.xmlrpc
        server = web.Server(
            self._handle,
            request_factory=_request,
            access_log=None,
            keepalive_timeout=limits.keepalive_timeout_seconds,
            auto_decompress=False,
        )
        self._runner = web.ServerRunner(server, shutdown_timeout=_GRACE_SECONDS)
        await self._runner.setup()
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._listener = Listener(
            server,
            self._config.listen_address,
            self._config.port,
            shared_port=self._config.shared_port,
            backlog=limits.max_conn_backlog,
            # Leave half of the descriptors for peers, the database, probes and hooks.
            most=min(limits.max_conn, descriptors // 2),
            most_by_address=limits.max_conn_per_address,
            context=None if self._certificates is None else self._certificates.server,
            rejected=self._rejected,
            until_due=self._turns.until_due,
            front=partial(
                PlainConnection,
                answer=self._handle_plain,
                opened=self._plain,
                body_max=min(SMALL, self._bodies.most),
                idle_seconds=limits.keepalive_timeout_seconds,
            ),
        )
        await self._listener.start()
        await self._onegate.start()
        await self._listener.share(wanted=not self._database.is_removed)
        if self._certificates is not None:
            self._certificates.start()
        _log.info(
            "listening for calls",
            address=self._config.listen_address,
            port=self.port,
            scheme=self._config.api_scheme,
        )

    async def follow_membership(self) -> None:
        """Listen on SHARED_PORT only while this server has not been removed from its zone."""
        async with self._shared_port_lock:
            if self._listener is not None and not self._stopping:
                try:
                    await self._listener.share(wanted=not self._database.is_removed)
                except OSError as error:
                    _log.error("cannot listen on SHARED_PORT until a restart", error=str(error))

    async def stop(self) -> None:
        """Stop listening, and give calls in progress a short time to finish."""
        if self._runner is not None:
            if self._listener is not None:
                async with self._shared_port_lock:
                    self._listener.stop()
            self._tunnels.stop()
            await self._drain_calls()
            for connection in list(self._plain):
                connection.close()
            await self._onegate.stop()
            await self._runner.cleanup()
            self._runner = None
        await self._forwarder.close()
        if self._certificates is not None:
            await self._certificates.stop()

    async def _drain_calls(self) -> None:
        """Wait for calls in progress, then cancel the rest, which report an unknown outcome."""
        assert self._runner is not None
        self._stopping = True
        self._dispatcher.refuse_queued_calls()
        server = self._runner.server
        with suppress(TimeoutError):
            async with asyncio.timeout(STOP_SECONDS):
                # The HTTP server has no event for this. Count polls rather than seconds, so that
                # requests are still read when the loop is slow.
                for _ in range(_LINGER_POLLS):
                    if server is None or not (server.connections or self._plain):
                        break
                    await asyncio.sleep(_POLL_SECONDS)
                while self._in_progress:
                    self._all_answered.clear()
                    await self._all_answered.wait()
        self._dispatcher.answer_cancelled_calls()
        for task in list(self._in_progress):
            task.cancel()
        if self._in_progress:
            await asyncio.wait(list(self._in_progress), timeout=_GRACE_SECONDS)

    @property
    def port(self) -> int:
        """The bound port, which the system chooses if PORT is 0."""
        assert self._listener is not None
        return self._listener.port

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path != PATH:
            return await self._route(request)
        if request.method != "POST":
            return web.Response(
                status=405,
                text="Calls are sent with POST\n",
                headers={"Allow": "POST", **_NOT_RUN},
            )
        task = request.task
        # The task keeps running if the client disconnects.
        self._in_progress.add(task)
        address = request.remote or ""
        work = Work(self._turns.account(address), address=address)
        try:
            response = await self._turns.run(work, self._answer(request, work))
        finally:
            self._answered(task)
        if self._stopping or self._database.is_removed:
            response.force_close()
        return response

    async def _handle_plain(self, connection: PlainConnection, body: bytes) -> None:
        """Like ``_handle``, for a request that needs none of its checks."""
        task, listener, turns = asyncio.current_task(), self._listener, self._turns
        assert task is not None
        assert listener is not None
        self._in_progress.add(task)
        listener.set_busy(connection.handler, is_busy=True)
        work = Work(turns.account(connection.address), address=connection.address)
        try:
            answer = await turns.run(work, self._call_plain(connection, Envelope(body, work)))
        finally:
            listener.set_busy(connection.handler, is_busy=False)
            self._answered(task)
        if self._stopping or self._database.is_removed:
            connection.stays_open = False
        if answer is not None:
            connection.respond(answer)

    async def _call_plain(self, connection: PlainConnection, envelope: Envelope) -> bytes | None:
        """Return a call's answer, or None if it was long and has been streamed."""
        answer = await self._dispatcher.answer(envelope)
        if isinstance(answer, bytes):
            return answer
        with closing(answer):
            if not await self._send_long(answer, connection.prepare(), connection):
                connection.abort()
        return None

    def _answered(self, task: asyncio.Task[Any]) -> None:
        self._in_progress.discard(task)
        if self._stopping and not self._in_progress:
            self._all_answered.set()

    async def _answer(self, request: web.BaseRequest, work: Work) -> web.StreamResponse:
        if (request.content_length or 0) > self._bodies.most:
            return self._too_large()
        try:
            body, whole = await self._bodies.start(request)
            if len(body) > self._bodies.most:
                return self._too_large()
            if whole and len(body) <= SMALL:
                return await self._call(request, body, work)
            async with self._bodies.long(request, body, work) as body:
                return await self._call(request, body, work)
        except Refused as refused:
            return refused.response
        except web.HTTPRequestEntityTooLarge:
            return self._too_large()
        except web.RequestPayloadError:
            return web.Response(status=400, text="The request is malformed\n", headers=_NOT_RUN)
        except TimeoutError:
            self._rejected("request_too_slow")
            return web.Response(
                status=408, text="The request did not arrive in time\n", headers=_NOT_RUN
            )

    async def _call(self, request: web.BaseRequest, body: bytes, work: Work) -> web.StreamResponse:
        """Dispatch a complete body, and build the HTTP response."""
        headers = request.headers
        consistency = headers.get(CONSISTENCY_HEADER, "").lower()
        listener, protocol = self._listener, request.protocol
        assert listener is not None
        listener.set_busy(protocol, is_busy=True)
        try:
            envelope = Envelope(
                body,
                work,
                hops=_hops(headers.get(HOPS_HEADER)),
                linearizable=consistency == LINEARIZABLE,
                stale=consistency == STALE,
            )
            answer = await self._dispatcher.answer(envelope)
            if not isinstance(answer, bytes):
                with closing(answer):
                    return await self._stream(request, answer)
            if request.version == HttpVersion11:
                return ShortResponse(answer)
            lines = answer.warnings if isinstance(answer, Warned) else ()
            notes = [(warnings.HEADER, it) for it in warnings.to_headers(lines)]
            return web.Response(body=bytes(answer), content_type=_CONTENT_TYPE, headers=notes)
        finally:
            listener.set_busy(protocol, is_busy=False)

    async def _route(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer a request that is not XML-RPC, by the first segment of its path."""
        route = self._routes.get("/" + request.path[1:].partition("/")[0])
        if route is None:
            return web.Response(status=404, text=f"Calls are taken at {PATH}\n", headers=_NOT_RUN)
        assert self._listener is not None
        self._listener.set_busy(request.protocol, is_busy=True)
        try:
            return await route(request)
        finally:
            self._listener.set_busy(request.protocol, is_busy=False)

    async def _stream(self, request: web.BaseRequest, answer: Streamed) -> web.StreamResponse:
        response = web.StreamResponse()
        response.content_type = _CONTENT_TYPE
        if not await self._send_long(answer, response.prepare(request), response):
            response.force_close()
            if request.transport is not None:
                request.transport.abort()
        return response

    async def _send_long(
        self,
        answer: Streamed,
        headers_sent: Awaitable[object],
        response: web.StreamResponse | PlainConnection,
    ) -> bool:
        """Stream a long answer, generating it only as fast as the client reads.

        Returns:
            False on an error, which only aborting the connection can still report.
        """

        async def send(pieces: Iterable[bytes]) -> None:
            async with asyncio.timeout(ANSWER_SECONDS):
                for piece in pieces:
                    async with asyncio.timeout(STALL_SECONDS):
                        await response.write(piece)
                    await pause()

        try:
            await headers_sent
            await answer.write(send)
            async with asyncio.timeout(STALL_SECONDS):
                await response.write_eof()
        except (OSError, TimeoutError, StorageError) as error:
            self._rejected("answer_not_taken")
            _log.debug("a long answer was not sent to its end", error=str(error) or "too slow")
            return False
        return True

    async def _check_long_call(self, start: bytes, work: Work) -> web.Response | None:
        refusal = await self._dispatcher.check_start(Envelope(start, work))
        if refusal is None:
            return None
        self._rejected("long_request_without_session")
        response = web.Response(body=refusal, content_type=_CONTENT_TYPE)
        response.force_close()
        return response

    def _too_large(self) -> web.Response:
        self._rejected("request_too_large")
        fault = Fault(FaultCode.LIMIT, f"A request has {self._bodies.most} bytes at most")
        response = web.Response(body=write_fault(fault), content_type=_CONTENT_TYPE)
        response.force_close()
        return response


def _request(message: Any, payload: Any, protocol: Any, writer: Any, task: Any) -> web.BaseRequest:
    return web.BaseRequest(message, payload, protocol, writer, task, task.get_loop())


def _hops(text: str | None) -> int:
    """Parse the hop count. An invalid value counts as the maximum."""
    if text is None:
        return 0
    return int(text) if text in ("1", "2") else HOPS_MAX
