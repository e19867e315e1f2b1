"""The operator's ``/healthz`` and ``/readyz``. Both list its problems.

Only readiness depends on them: a restart repairs no role, namespace or CRD.
"""

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from http import HTTPStatus

from aiohttp import web


@dataclass(frozen=True, slots=True)
class Readiness:
    """Whether a replica can do its work, and what it cannot do. A ready one may have problems."""

    is_ready: bool
    problems: tuple[str, ...] = ()


@contextlib.asynccontextmanager
async def serve_probes(
    address: str, port: int, judge: Callable[[], Readiness]
) -> AsyncIterator[None]:
    """Serve both probes over HTTP until the context exits, calling ``judge`` for each request."""

    async def answer(request: web.Request) -> web.Response:
        """Return readiness and problems as JSON, with status 503 for an unready ``/readyz``."""
        readiness = judge()
        is_good = readiness.is_ready or request.path == "/healthz"
        return web.json_response(
            {"ready": readiness.is_ready, "problems": readiness.problems},
            status=HTTPStatus.OK if is_good else HTTPStatus.SERVICE_UNAVAILABLE,
        )

    application = web.Application()
    application.add_routes([web.get("/healthz", answer), web.get("/readyz", answer)])
    runner = web.AppRunner(application, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, address, port).start()
        yield
    finally:
        await runner.cleanup()
