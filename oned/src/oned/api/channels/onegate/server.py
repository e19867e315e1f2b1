"""Listens on the port of OneGate, the HTTP API for guests, the systems inside VMs.

The port has its own connection limits, so that guests cannot crowd out the main API.
"""

from functools import partial
from urllib.parse import parse_qsl

import structlog
from aiohttp import web

from oned.api.bodies import read_short
from oned.api.channels.onegate.messages import UPDATE_VM, Reply, Request
from oned.api.channels.onegate.routes import Routes
from oned.api.services import Services
from oned.net.http import continuing
from oned.net.listener import Listener
from oned.transactions.fair_scheduling import Work

BODY_MAX = 64 * 1024
CONNECTIONS_MAX = 256
CONNECTIONS_EACH = 64


_log = structlog.get_logger()


class OneGate:
    def __init__(self, services: Services, routes: Routes) -> None:
        self._services = services
        self._routes = routes
        self._runner: web.ServerRunner | None = None
        self._listener: Listener | None = None

    async def start(self) -> None:
        """If OneGate is configured, open its port, and accept updates that followers forward.

        A failure to open the port is only logged, because OpenNebula's own OneGate may be using it.
        """
        config = self._services.config
        if not (config.onegate.endpoint and config.onegate.port):
            return
        self._services.peer_calls.serve(UPDATE_VM, partial(self._answer, may_forward=False))
        server = web.Server(
            continuing(self._handle),
            access_log=None,
            keepalive_timeout=config.xmlrpc.keepalive_timeout_seconds,
            auto_decompress=False,
        )
        self._runner = web.ServerRunner(server, shutdown_timeout=0.5)
        await self._runner.setup()
        self._listener = Listener(
            server,
            config.onegate.listen_address or config.listen_address,
            config.onegate.port,
            backlog=CONNECTIONS_MAX,
            most=CONNECTIONS_MAX,
            most_by_address=CONNECTIONS_EACH,
            rejected=self._services.metrics.reject,
            until_due=self._services.turns.until_due,
            accepted=self._services.accepted,
        )
        try:
            await self._listener.start()
        except OSError as error:
            _log.error("cannot listen on ONEGATE_PORT until a restart", error=str(error))

    async def stop(self) -> None:
        if self._listener and self._runner:
            self._listener.stop()
            await self._runner.cleanup()
            self._runner = None

    async def _handle(self, http: web.BaseRequest) -> web.Response:
        """Read and answer a guest's HTTP request.

        The connection is protected from eviction while the reply is computed, but not while the
        body is read.
        """
        request = _parse(http, await read_short(http, BODY_MAX))
        address = self._services.clients.address(http)
        assert self._listener is not None
        self._listener.set_busy(http.protocol, is_busy=True)
        try:
            reply = await self._answer(request, address, may_forward=True)
        finally:
            self._listener.set_busy(http.protocol, is_busy=False)
        return web.Response(status=reply.status, text=reply.text, content_type="application/json")

    async def _answer(self, request: Request, address: str, *, may_forward: bool) -> Reply:
        """Answer a guest's request under the fair CPU scheduler, and return the reply.

        The CPU time is charged to ``address`` until the guest is authenticated. A follower passes
        an update to the leader only if ``may_forward``.
        """
        turns = self._services.turns
        work = Work(turns.account(address), address=address)
        return await turns.run(work, self._routes.answer(request, work, may_forward=may_forward))


def _parse(http: web.BaseRequest, body: str) -> Request:
    """Convert an HTTP request and its body into a OneGate ``Request``.

    The attributes come from the form or query parameter ``data``, or else are the entire body.
    """
    form = dict(parse_qsl(body)) if body.startswith(("data=", "type=")) else {}
    return Request(
        http.method,
        http.path.rstrip("/"),
        http.headers.get("X-ONEGATE-VMID", ""),
        http.headers.get("X-ONEGATE-TOKEN", ""),
        {**(form if "data" in form else {"data": body}), **http.query},
    )
