"""Answers ``/metrics/cloud``: checks the token, limits the scrapes, and streams the series."""

import asyncio
import hmac
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from aiohttp import web

from oned.base import textfiles
from oned.base.advice import Advice, here
from oned.base.errors import ConfigError
from oned.config.cloud_metrics import CloudMetricsSettings
from oned.telemetry import series

_TURN_ON = Advice("set CLOUD_METRICS/ACCESS in oned.conf", kubernetes="set spec.cloudMetrics")

PATH = "/metrics/cloud"

SCRAPES_MAX = 4
SCRAPE_SECONDS = 30.0
"""A slower scraper is cut off, so that it cannot keep its place."""

TOKEN_BYTES_MAX = 4096


class CloudScrapes:
    """The handler of ``PATH``.

    Args:
        settings: who may scrape.
        collect: returns new dictionaries, or none on a server that must not export the zone's
            series. One call runs at a time.
        wall: returns the zone's time, for the samples.
    """

    def __init__(
        self,
        settings: CloudMetricsSettings,
        collect: Callable[[], Awaitable[series.Series]],
        wall: Callable[[], float],
    ) -> None:
        self._settings = settings
        self._collect = collect
        self._wall = wall
        self._endings = series.Endings()
        self._collecting = asyncio.Lock()
        self._running = 0

    async def answer(self, request: web.Request) -> web.StreamResponse:
        """Stream the metrics, or refuse if access is denied or too many scrapes are running.

        A scrape that exceeds ``SCRAPE_SECONDS`` has its connection aborted.
        """
        if (refusal := await self._check_access(request)) is not None:
            return refusal
        if self._running >= SCRAPES_MAX:
            return _error(429, f"{SCRAPES_MAX} scrapes are running already", {"Retry-After": "1"})
        response = web.StreamResponse(headers={"Content-Type": series.CONTENT_TYPE})
        self._running += 1
        try:
            async with asyncio.timeout(SCRAPE_SECONDS):
                await self._stream(request, response)
        except TimeoutError, ConnectionError:
            if request.transport is not None:
                request.transport.abort()  # A truncated response must not look complete.
        finally:
            self._running -= 1
        return response

    async def _check_access(self, request: web.Request) -> web.Response | None:
        """Return None if the request may scrape, and otherwise the error response to send."""
        if self._settings.access == "off":
            return _error(404, f"these metrics are off: {_TURN_ON.fit(here())}")
        if self._settings.access == "open":
            return None
        try:
            token = await asyncio.to_thread(_read_token, self._settings.token_file)
        except ConfigError as error:
            return _error(503, f"CLOUD_METRICS/TOKEN_FILE {error}")
        scheme, _, presented = request.headers.get("Authorization", "").partition(" ")
        is_equal = hmac.compare_digest(presented.strip().encode(errors="replace"), token.encode())
        if scheme.lower() == "bearer" and is_equal:
            return None
        return _error(401, "the bearer token is missing or wrong", {"WWW-Authenticate": "Bearer"})

    async def _stream(self, request: web.Request, response: web.StreamResponse) -> None:
        """Collect the series, and write them to ``response`` in pieces.

        Series that have ended since this scraper's last scrape are sent once more, so that
        Prometheus marks them stale.
        """
        scraper = request.remote, request.headers.get("User-Agent")
        async with self._collecting:
            time_ms = int(1000 * self._wall())
            current = await self._collect()
            now = time.monotonic()
            if not current:
                self._endings = series.Endings()  # Another server continues the series.
            endings = self._endings
            endings.follow(current, now)
            ended = endings.untold(scraper, now)
        await response.prepare(request)
        for piece in series.render(current, ended, time_ms):
            await response.write(piece)
            await asyncio.sleep(0)
        endings.told(scraper, now)
        await response.write_eof()


def _read_token(path: Path | None) -> str:
    """Return the bearer token in a file. Raise ``ConfigError`` if unset, unreadable or empty."""
    if path is None:
        raise ConfigError("is not set to an absolute path")
    try:
        token = textfiles.read_text(path, TOKEN_BYTES_MAX).strip()
    except OSError as error:
        raise ConfigError(f"cannot be read: {error.strerror}") from None
    if not token:
        raise ConfigError("is empty")
    return token


def _error(status: int, text: str, headers: dict[str, str] | None = None) -> web.Response:
    """Return a response with this status, and ``{"error": text}`` as its JSON body."""
    return web.json_response({"error": text}, status=status, headers=headers)
