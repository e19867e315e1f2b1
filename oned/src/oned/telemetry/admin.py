"""The admin port: health, readiness, leadership, status and metrics over plain HTTP.

Kubernetes probes, external load balancers and Prometheus use this port. It is read-only, and shows
no secrets. Each failure has a reason, because a probe's log is often the only evidence.
"""

from typing import TYPE_CHECKING, Any

import structlog
from aiohttp import web

from oned.base.errors import ConfigError
from oned.net.listener import Listener
from oned.telemetry import cloud_scrapes
from oned.telemetry.fallback_responder import FallbackResponder
from oned.telemetry.loop_lag import LagMonitor

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from oned.telemetry.metrics import Metrics

__all__ = ["AdminServer", "readiness"]

SHUTDOWN_SECONDS = 1.0
"""How long open scrapes may delay a shutdown."""

CONNECTIONS = 128
CONNECTIONS_BY_ADDRESS = 64
"""Probes, load balancers and Prometheus need a few. At the limit, idle connections are closed."""

DATABASE = {
    "stuck": "the disk does not answer",
    "full": "there is no space left on its disk",
    "failed": "the disk fails, or somebody else holds the file",
    "damaged": "it is damaged, and replaced by a copy from the leader",
    "foreign": "its data is not the zone's, and is replaced by a copy once the server is a member",
}
"""The explanation that a probe gets for each value of ``database`` in ``/status``."""

_log = structlog.get_logger()


def readiness(status: Mapping[str, Any]) -> str | None:
    """Return why a server is not ready, or None if it is."""
    state = status["state"]
    if state == "fenced":
        return "the server is fenced: it takes no part in its zone"
    if status.get("removed"):
        return "the server was removed from its zone"
    if status["database"] != "ok":
        return f"the database cannot be written: {DATABASE[status['database']]}"
    if not status["initialised"]:
        return "the database is not initialised: waiting for a snapshot from the leader"
    if state == "candidate":
        return "standing for election: no leader is known"
    if state == "follower" and status["leader_id"] < 0:
        return "no leader is known"
    if not status["serving"]:
        return f"the {state} does not serve yet: its log is not applied"
    return None


class AdminServer:
    """Serves the admin port until stopped.

    Args:
        host: the address to listen on.
        port: 0 for any free port, which ``port()`` returns.
        status: returns ``/status``; must be fast and must not block.
        metrics: updated from ``status`` at each scrape.
        healthy: whether the process and its database work; False makes ``/healthz`` fail.

    Attributes:
        cloud: if it is set before ``start``, it answers ``/metrics/cloud``.
        disk_wait: if it is set before ``start``, a ``FallbackResponder`` answers while the disk
            blocks the event loop.
    """

    def __init__(
        self,
        host: str,
        port: int,
        status: Callable[[], Mapping[str, Any]],
        metrics: Metrics,
        healthy: Callable[[], bool],
    ) -> None:
        self._host = host
        self._port = port
        self._status = status
        self._metrics = metrics
        self._healthy = healthy
        self._runner: web.AppRunner | None = None
        self._listener: Listener | None = None
        self._lag_monitor = LagMonitor(metrics.late)
        self.cloud: cloud_scrapes.CloudScrapes | None = None
        self.disk_wait: Callable[[], float] | None = None
        self._fallback_responder: FallbackResponder | None = None

    async def start(self) -> None:
        """Start listening.

        Raises:
            ConfigError: the address cannot be listened on.
        """
        app = web.Application(middlewares=[_explain])
        app.add_routes(
            [
                web.get("/livez", self._get_livez),
                web.get("/healthz", self._get_healthz),
                web.get("/readyz", self._get_readyz),
                web.get("/leader", self._get_leader),
                web.get("/status", self._get_status),
                web.get("/metrics", self._get_metrics),
            ]
        )
        if self.cloud is not None:
            app.router.add_get(cloud_scrapes.PATH, self.cloud.answer, allow_head=False)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=SHUTDOWN_SECONDS)
        await runner.setup()
        assert runner.server is not None
        listener = Listener(
            runner.server,
            self._host,
            self._port,
            backlog=CONNECTIONS,
            most=CONNECTIONS,
            most_by_address=CONNECTIONS_BY_ADDRESS,
        )
        try:
            await listener.start()
        except OSError as error:
            await runner.cleanup()
            raise ConfigError(
                f"ADMIN: cannot listen on {self._host}:{self._port}: {error.strerror}"
            ) from error
        self._runner = runner
        self._listener = listener
        self._lag_monitor.start()
        if self.disk_wait is not None:
            self._fallback_responder = FallbackResponder(
                listener.sockets, self._status, self.disk_wait
            )
            self._fallback_responder.start()

    async def stop(self) -> None:
        """Stop listening. Safe to call without ``start``."""
        self._lag_monitor.stop()
        if self._fallback_responder is not None:
            self._fallback_responder.stop()
        runner = self._runner
        self._runner = None
        if runner is not None:
            if self._listener is not None:
                self._listener.stop()
            await runner.cleanup()

    def port(self) -> int:
        """Return the bound port."""
        if self._runner is None or self._listener is None:
            raise RuntimeError("the admin port is not open")
        return self._listener.port

    async def _get_livez(self, _request: web.Request) -> web.Response:
        """Always respond with 200, even if the disk fails: a restart would not repair it."""
        return web.json_response({"live": True})

    async def _get_healthz(self, _request: web.Request) -> web.Response:
        """Respond with 200 if the process and its database work, and otherwise with 503."""
        if self._healthy():
            return web.json_response({"healthy": True})
        return _refusal("healthy", "the database cannot be written, or the server stopped working")

    async def _get_readyz(self, _request: web.Request) -> web.Response:
        """Respond with 200 if the server can answer calls, and otherwise with 503 and the
        reason.
        """
        reason = readiness(self._status())
        if reason is None:
            return web.json_response({"ready": True})
        return _refusal("ready", reason)

    async def _get_leader(self, _request: web.Request) -> web.Response:
        """Respond with 200 if this is a serving leader or solo server, and otherwise with 503."""
        status = self._status()
        facts = {"term": status["term"], "leader_id": status["leader_id"]}
        if status["state"] in ("leader", "solo") and status["serving"]:
            return web.json_response({"leader": True, **facts})
        reason = (
            "this server leads but does not serve yet"
            if status["state"] == "leader"
            else f"this server is {status['state']}"
        )
        return _refusal("leader", reason, **facts)

    async def _get_status(self, _request: web.Request) -> web.Response:
        """Respond with the server's status as JSON."""
        return web.json_response(dict(self._status()))

    async def _get_metrics(self, _request: web.Request) -> web.Response:
        """Update the gauges from the status, and respond with all metrics in Prometheus' format."""
        self._lag_monitor.note_scrape()
        self._metrics.observe_status(self._status())
        body, content_type = self._metrics.exposition()
        return web.Response(body=body, headers={"Content-Type": content_type})


def _refusal(what: str, reason: str, **facts: object) -> web.Response:
    """Return a 503 response whose JSON has the key ``what`` as false, the reason, and ``facts``."""
    return web.json_response({what: False, "reason": reason, **facts}, status=503)


@web.middleware
async def _explain(
    request: web.Request, handler: Callable[[web.Request], Any]
) -> web.StreamResponse:
    """Turn every failure into a JSON body. An internal error's details go only to the log."""
    try:
        response: web.StreamResponse = await handler(request)
    except web.HTTPException as error:
        return web.json_response(
            {"error": error.reason}, status=error.status, headers=_allowed(error)
        )
    except Exception:  # noqa: BLE001 - the root of a request
        _log.exception("admin request failed", path=request.path)
        return web.json_response({"error": "internal error, see the log"}, status=500)
    return response


def _allowed(error: web.HTTPException) -> dict[str, str]:
    """Return a dictionary with the error's ``Allow`` header, or an empty one if it has none."""
    return {"Allow": error.headers["Allow"]} if "Allow" in error.headers else {}
