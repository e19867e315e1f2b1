"""Asks other servers for views that only they can compute, with the user's own ticket."""

from __future__ import annotations

import asyncio
from typing import Any
from urllib.parse import urljoin

import msgspec
from msgspec import Struct

from oned.console import guards
from oned.console.viewer import Viewer
from oned.model.calls.failures import Failure

PATH = f"{guards.PATH}/peer"

TIMEOUT_SECONDS = 1.0
INTERVAL_SECONDS = 0.4
"""All pages of a server share one report of each peer for this long."""
PATIENCE_SECONDS = 0.1
"""How long a page waits for newer reports, before it shows the previous ones."""


class Question(Struct, forbid_unknown_fields=True, omit_defaults=True):
    session: str
    view: str
    id: int = -1
    image: int = -1


async def ask(viewer: Viewer, endpoint: str, view: str, oid: int = -1, image: int = -1) -> Any:
    """Return a view as another server computes it; None if it does not answer or refuses."""
    body = msgspec.json.encode(Question(str(viewer.ticket), view, oid, image))
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            url = urljoin(endpoint, PATH)
            answer = await viewer.api.forwarder.forward(url, body, hops=0, writes=False)
        return msgspec.json.decode(answer)
    except (TimeoutError, Failure, msgspec.DecodeError):
        return None


class Survey:
    """The latest reports of the other servers. A server that hangs delays no page."""

    def __init__(self) -> None:
        self._reports: dict[str, tuple[float, Any]] = {}
        self._asking: dict[str, asyncio.Task[None]] = {}

    async def reports(self, viewer: Viewer, endpoints: list[str]) -> dict[str, Any]:
        """Return the reports by endpoint, for a viewer who has the right to see them.

        A report is None if its server does not answer, and missing until that is known.
        """
        now = viewer.services.sources.now
        self._reports = {
            url: found
            for url, found in self._reports.items()
            if now() - found[0] < 3 * TIMEOUT_SECONDS  # Older ones are from an earlier visit.
        }
        for url in set(endpoints) - self._asking.keys():
            if url not in self._reports or now() - self._reports[url][0] >= INTERVAL_SECONDS:
                self._asking[url] = asyncio.create_task(self._ask(viewer, url))
        if self._asking:
            await asyncio.wait(self._asking.values(), timeout=PATIENCE_SECONDS)
        return {url: report for url, (_, report) in self._reports.items()}

    async def _ask(self, viewer: Viewer, url: str) -> None:
        try:
            report = await ask(viewer, url, "server")
            self._reports[url] = viewer.services.sources.now(), report
        finally:
            del self._asking[url]

    def stop(self) -> None:
        for task in self._asking.values():
            task.cancel()
