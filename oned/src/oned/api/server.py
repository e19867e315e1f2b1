"""The HTTP server of the public port. It listens, routes requests by path, and shuts down.

The optional SHARED_PORT serves the same API, but only while this server is a member of its zone.
OneGate, the API for guests, has a port of its own.
"""

import asyncio
import resource
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import structlog
from aiohttp import web

from oned.api import ldap_logins, oidc_logins, simple_http, suspensions
from oned.api.bodies import SMALL
from oned.api.channels import addresses, authorities, backups, tunnels, uploads
from oned.api.channels.onegate import routes
from oned.api.channels.onegate.server import OneGate
from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import Forwarder
from oned.api.http_calls import NOT_RUN, TRY_AGAIN, HttpCalls
from oned.api.metrics import Metrics
from oned.api.services import Services
from oned.api.simple_http import SimpleConnection
from oned.api.transport_rules import TransportRules
from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.constants import PROBE_HEADER
from oned.base.errors import StorageError
from oned.config import Config
from oned.model.calls.registry import Registry
from oned.net.api_certificates import ApiCertificates
from oned.net.http import HstsRequest, continuing
from oned.net.listener import Listener
from oned.node.call_channel import CallChannel
from oned.resources.catalogue import all_methods
from oned.transactions.database import ReplicatedDatabase

PATH = simple_http.PATH

STOP_SECONDS = 5.0
"""How long shutdown waits for calls in progress before it answers them with an error.

A former leader forwards calls to its successor, whose first write can take seconds on a busy disk.
"""

_POLL_SECONDS = 0.01
_LINGER_POLLS = 30
"""Polls during which shutdown still answers one last call on each open connection.

A connection that is closed as its client sends the next call leaves it without an answer.
"""

_GRACE_SECONDS = 0.5
"""How long shutdown then waits for the last answers to be sent."""

_Route = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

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
        certificates: if given, the port serves HTTPS.
        keys: files that may hold the key of encrypted attributes.
        call_channel: carries the calls to and from the other servers: see ``peer_calls``.

    Attributes:
        transport: says who may use plain HTTP, and how other servers are called.
        open_when_closed: the paths that are served even before the zone is converted.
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
        certificates: ApiCertificates | None = None,
        keys: Sequence[Path] = (),
        call_channel: CallChannel | None = None,
    ) -> None:
        """Build the API's services, dispatcher and routes. No port is opened until ``start``."""
        self._database = database
        self._config = config
        self.certificates = certificates
        self._forwarder = forwarder or Forwarder(
            context=certificates.own.client
            if certificates and config.names_api_certificate
            else None
        )
        services = Services(database, config, sources=sources, keys=keys, metrics=metrics)
        self.transport = TransportRules(services, certificates)
        self._forwarder.route = self.transport.route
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
            addresses.PATH: partial(addresses.answer, services, self._forwarder),
            authorities.PATH: partial(authorities.answer, certificates),
            tunnels.PATH: self._tunnels.answer,
        }
        writers = (services, self.changes, self._dispatcher.leader)
        self._suspensions = suspensions.Suspensions(*writers)
        if config.uses_ldap():
            directory = ldap_logins.DirectoryLogins(*writers, self._suspensions)
            services.ask_directory = directory.prepare
        self.provider_logins = oidc_logins.ProviderLogins(*writers, self._suspensions)
        self.peer_calls = services.peer_calls
        if call_channel is not None:
            self.peer_calls.attach(call_channel)
        self.internals = Internals(
            services, registry, self._dispatcher, self._forwarder, self._tunnels, uploading
        )
        self.open_when_closed = {authorities.PATH}
        self._rejected = services.metrics.reject
        self._calls = HttpCalls(services, self._dispatcher)
        self._simple: set[SimpleConnection] = set()
        self._shared_port_lock = asyncio.Lock()
        self._runner: web.ServerRunner | None = None
        self._listener: Listener | None = None

    def add_route(self, path: str, route: _Route) -> None:
        """Serve the requests whose first path segment is ``path``."""
        self._routes[path] = route

    async def start(self) -> None:
        """Start listening on the API port, and on the shared and OneGate ports if configured.

        A server that was removed from its zone does not open the shared port.

        Raises:
            OSError: the API port or the shared port cannot be bound. For OneGate's port, that is
                only logged.
        """
        limits = self._config.xmlrpc
        server = web.Server(
            continuing(self._handle),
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
            context=None if self.certificates is None else self.certificates.server,
            refusal=self.transport.refusal,
            hsts_seconds=self._config.api_tls.hsts_seconds,
            rejected=self._rejected,
            until_due=self._turns.until_due,
            accepted=self.internals.services.accepted,
            front=partial(
                SimpleConnection,
                answer=self._calls.handle_simple,
                connections=self._simple,
                body_max=min(SMALL, self._calls.body_max),
                idle_seconds=limits.keepalive_timeout_seconds,
            ),
        )
        self._calls.set_busy = self._listener.set_busy
        self._calls.refusal_for = self._listener.refusal_for
        await self._listener.start()
        await self._onegate.start()
        await self._listener.share(wanted=not self._database.is_removed)
        if self.certificates is not None:
            self.certificates.start()
            if not self.certificates.exist:
                _log.warning("without a certificate, only this machine is served: run 'oned setup'")
        _log.info("listening for calls", address=self._config.listen_address, port=self.port)

    async def follow_membership(self) -> None:
        """Close SHARED_PORT if this server was removed from its zone, and otherwise open it.

        Does nothing unless the server is running. A failure to open the port is only logged.
        """
        async with self._shared_port_lock:
            if self._listener is not None and not self._calls.is_stopping:
                try:
                    await self._listener.share(wanted=not self._database.is_removed)
                except OSError as error:
                    _log.error("cannot listen on SHARED_PORT until a restart", error=str(error))

    async def stop(self) -> None:
        """Stop listening, close the tunnels and connections, and stop serving OneGate and peers.

        Calls in progress get ``STOP_SECONDS`` to finish, and are then cancelled.
        """
        if self._runner is not None:
            if self._listener is not None:
                async with self._shared_port_lock:
                    self._listener.stop()
            self._tunnels.stop()
            await self._drain_calls()
            for connection in list(self._simple):
                connection.close()
            await self._onegate.stop()
            await self._runner.cleanup()
            self._runner = None
        self._suspensions.stop()
        await self.peer_calls.stop()
        await self._forwarder.close()
        if self.certificates is not None:
            await self.certificates.stop()

    async def _drain_calls(self) -> None:
        """Wait up to ``STOP_SECONDS`` for calls in progress, then cancel those that remain.

        Cancelled calls answer their clients with an error. From the start of the wait, each answer
        closes its connection, and multicalls start no further call.
        """
        self._calls.is_stopping = True
        self._dispatcher.refuse_queued_calls()
        with suppress(TimeoutError):
            async with asyncio.timeout(STOP_SECONDS):
                # The HTTP server has no event for this. Count polls rather than seconds, so that
                # requests are still read when the loop is slow.
                for _ in range(_LINGER_POLLS):
                    if self._listener is None or not self._listener.has_connections:
                        break
                    await asyncio.sleep(_POLL_SECONDS)
                await self._calls.wait_until_answered()
        await self._calls.cancel(_GRACE_SECONDS)

    @property
    def port(self) -> int:
        """The bound port, which the system chooses if PORT is 0."""
        assert self._listener is not None
        return self._listener.port

    def _why_closed(self) -> str:
        """Say why the zone is closed; "" if it is open, or if a route must report its database."""
        with suppress(StorageError):  # the store has reported it
            return self.changes.services.why_closed()
        return ""

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer a call, or pass another request on by the first segment of its path."""
        if refusal := self._calls.refusal_for(request.protocol):
            refused = web.Response(
                status=refusal.status, reason=refusal.reason, text=refusal.text, headers=NOT_RUN
            )
            refused.force_close()
            return refused
        is_probe = request.method == "GET" and PROBE_HEADER in request.headers
        if request.path == PATH and not is_probe:
            return await self._calls.handle(request)
        route = self._routes.get("/" + request.path[1:].partition("/")[0])
        if route is None:
            return web.Response(status=404, text=f"Calls are taken at {PATH}\n", headers=NOT_RUN)
        if request.path not in self.open_when_closed and (reason := self._why_closed()):
            text = f"Cannot process request, {reason}\n"
            return web.Response(status=503, text=text, headers=TRY_AGAIN)
        is_stream = "Upgrade" in request.headers
        self._calls.set_busy(request.protocol, is_busy=True, is_stream=is_stream)
        try:
            return await route(request)
        finally:
            self._calls.set_busy(request.protocol, is_busy=False)


def _request(message: Any, payload: Any, protocol: Any, writer: Any, task: Any) -> web.BaseRequest:
    """Build aiohttp's request object. This is the HTTP server's request factory."""
    return HstsRequest(message, payload, protocol, writer, task, task.get_loop())
