"""Asks other servers for console views, JSON documents, that only they can compute.

Each request carries the session of ``viewer``, the logged-in user. A *console report* is the view
of a server's own status.
"""

from typing import Any

from msgspec import Struct

from oned.api.peer_calls import Destination, PeerFailure, Procedure
from oned.base.background import Supervisor
from oned.console.viewer import Viewer
from oned.raft.types import ServerId

TIMEOUT_SECONDS = 1.0
INTERVAL_SECONDS = 0.4
"""All pages of a server share one report of each peer for this long."""
MAX_WAIT_SECONDS = 0.1
"""How long a page waits for newer reports, before it shows the previous ones."""


class Question(Struct, forbid_unknown_fields=True, omit_defaults=True):
    session: str
    view: str
    id: int = -1
    image: int = -1


READ_VIEW = Procedure(
    "the console", Question, dict[str, Any], writes=False, seconds=TIMEOUT_SECONDS
)


async def ask(
    viewer: Viewer, server_id: int, view: str, oid: int = -1, image: int = -1
) -> dict[str, Any] | None:
    """Return the view named ``view`` as the server ``server_id`` computes it.

    ``oid`` and ``image`` are the IDs of the object and the image that the view is about, or -1.
    Returns None if the server is not a member, does not answer, or refuses.
    """
    services = viewer.services
    if (member := services.database.configuration().get(ServerId(server_id))) is None:
        return None
    question = Question(str(viewer.ticket), view, oid, image)
    try:
        return await services.peer_calls.call(
            Destination(member), READ_VIEW, question, viewer.work().address
        )
    except PeerFailure:
        return None


class Survey:
    """Caches the status reports of the other servers, so that one that hangs delays no page."""

    def __init__(self) -> None:
        self._reports: dict[int, tuple[float, Any]] = {}
        self._tasks = Supervisor()

    async def reports(self, viewer: Viewer, server_ids: list[int]) -> dict[int, Any]:
        """Refresh outdated reports, wait briefly for them, and return the latest by server ID.

        A report is None if its server does not answer, and missing until that is known. The caller
        must check that the viewer may see them.
        """
        now = viewer.services.sources.now()
        self._reports = {
            server_id: (received_at, report)
            for server_id, (received_at, report) in self._reports.items()
            if now - received_at < 3 * TIMEOUT_SECONDS  # Older ones are from an earlier visit.
        }
        for server_id in server_ids:
            cached = self._reports.get(server_id)
            is_outdated = cached is None or now - cached[0] >= INTERVAL_SECONDS
            if is_outdated and server_id not in self._tasks:
                refresh = self._refresh(viewer, server_id)
                self._tasks.spawn("ask a server for its report", refresh, key=server_id)
        await self._tasks.wait(MAX_WAIT_SECONDS)
        return {server_id: report for server_id, (_, report) in self._reports.items()}

    async def _refresh(self, viewer: Viewer, server_id: int) -> None:
        """Ask a server for its status report, and cache the result."""
        report = await ask(viewer, server_id, "server")
        self._reports[server_id] = viewer.services.sources.now(), report

    def stop(self) -> None:
        """Cancel the requests in progress."""
        self._tasks.cancel_all()
