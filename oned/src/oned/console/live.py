"""``/console/live``: the WebSocket of a page, an open browser tab of the console.

The page subscribes to views, under keys of its choice. It gets each view immediately, and again
when it has changed and ``refresh_budget`` allows. A heartbeat lets it notice a dead server without
waiting for TCP.
"""

import asyncio
from collections.abc import Coroutine, Hashable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Annotated, Any, NamedTuple

import msgspec
import structlog
from aiohttp import WSCloseCode, WSMsgType, web

from oned.api.channels.http_access import Refusal
from oned.api.services import Services
from oned.base.background import Supervisor
from oned.base.errors import StorageError
from oned.console.refresh_budget import RefreshBudget
from oned.console.ticks import TICK_SECONDS
from oned.console.viewer import LoggedOut, Viewer
from oned.console.views import (
    account,
    activity,
    availability,
    backups,
    cost,
    gateways,
    graphs,
    infrastructure,
    objects,
    operations,
    overview,
    pools,
    task_progress,
    vm_parts,
    vms,
    zone,
)
from oned.console.views.base import Json, Query, Shared, View
from oned.model.calls import wording
from oned.model.calls.failures import NO_DATABASE, Failure
from oned.raft.types import NO_SERVER, Role
from oned.transactions.shares import Payer, Shares

VIEWS: dict[str, type[View]] = {
    **dict.fromkeys(pools.POOLS, pools.ListView),
    "vms": pools.VmListView,
    **dict.fromkeys(graphs.NAMES, graphs.GraphsView),
    "account": account.AccountView,
    "quotas": account.QuotasView,
    "user": account.UserView,
    "group": account.GroupView,
    "cost": cost.CostView,
    "image": objects.ImageView,
    "datastore": objects.DatastoreView,
    "app": objects.AppView,
    "secgroup": objects.SecurityGroupView,
    "template-text": objects.VmTemplateView,
    "zone": zone.ZoneView,
    "receivers": zone.ReceiversView,
    "overview": overview.OverviewView,
    "health": overview.HealthView,
    "activity": activity.ActivityView,
    "submitted": task_progress.SubmittedView,
    "recent-activity": activity.RecentActivityView,
    "availability": availability.AvailabilityView,
    "availability-counts": availability.AvailabilityCountsView,
    "vm-availability": availability.VmAvailabilityView,
    "backupjobs": backups.JobsView,
    "backupjob": backups.JobView,
    "backup-coverage": backups.CoverageView,
    "host": infrastructure.HostView,
    "network": infrastructure.NetworkView,
    "gateway": gateways.GatewayView,
    "vm-forwards": gateways.VmForwardsView,
    "operations": operations.OperationsView,
    "vm": vms.VmView,
    "placement": vms.PlacementView,
    "vm-backups": vm_parts.BackupsView,
    "vm-firewall": vm_parts.FirewallView,
    "screen": vms.ScreenView,
}

PER_USER = 64
CONNECTIONS_PER_PAGE = 4
"""Pages get at most a quarter of MAX_CONN, so that calls always get through."""
VIEWS_PER_PAGE = 8
MESSAGE_BYTES = 16 * 1024

REREAD_SECONDS = 15.0
"""A view is read again this often if the budget allows, to catch changes that its stamp misses."""
REST_FACTOR = 5
"""A view pauses for this multiple of the CPU time of its last read, if that exceeds a tick."""
STALL_SECONDS = 10.0
SILENCE_SECONDS = 60.0

LOGGED_OUT, TOO_MANY = 4401, 4429
"""Close codes. A browser does not tell the page the HTTP status of a refused handshake."""

_Wanted = Annotated[dict[str, Query], msgspec.Meta(max_length=VIEWS_PER_PAGE)]
_log = structlog.get_logger()


class Pages:
    def __init__(self, services: Services, shared: Shared) -> None:
        self._services = services
        self._shared = shared
        most = max(services.config.xmlrpc.max_conn // CONNECTIONS_PER_PAGE, 1)
        self._shares = Shares(most, PER_USER)
        self.budget = RefreshBudget(services.sources.now)
        self._open: set[_Page] = set()

    def stop(self) -> None:
        """Close all pages, which then reconnect to another server."""
        for page in self._open:
            page.end(WSCloseCode.GOING_AWAY, "The server stops")

    async def answer(self, request: web.BaseRequest, viewer: Viewer) -> web.StreamResponse:
        """Accept a page's WebSocket, and serve it until it closes.

        Raises:
            Refusal: the request is not a WebSocket handshake.
        """
        socket = web.WebSocketResponse(
            compress=False, max_msg_size=MESSAGE_BYTES, heartbeat=SILENCE_SECONDS, timeout=1.0
        )
        if not socket.can_prepare(request):
            raise Refusal(400, "This path needs a WebSocket. A proxy must pass on its handshake")
        page = _Page(socket, viewer, self._shared, self.budget)
        with suppress(ConnectionError), self._slot(page, viewer.payer):
            await socket.prepare(request)
            code, reason = await page.serve()
            with suppress(TimeoutError):
                async with asyncio.timeout(STALL_SECONDS):
                    await socket.close(code=code, message=reason.encode()[:120])
        if request.transport is not None and request.transport.get_write_buffer_size():
            request.transport.abort()  # The client has stopped reading.
        return socket

    @contextmanager
    def _slot(self, page: _Page, payer: Payer) -> Iterator[None]:
        """Register a page as open inside the block, and count it against its user's limit.

        Over the limit, the page is told to close with ``TOO_MANY``, but the block still runs.
        During the block the shared journal records which objects change, so that views can be
        updated.
        """
        if refusal := self._shares.refusal(payer):
            self._services.metrics.reject("console_pages")
            page.end(TOO_MANY, f"Too many open pages: {refusal}")
        self._open.add(page)
        try:
            # A refused page is not counted while it closes, or it could use up the reserve.
            place = nullcontext() if refusal else self._shares.holding(payer)
            with place, self._shared.journal.following():
                yield
        finally:
            self._open.remove(page)


class _Idle(NamedTuple):
    """The rights and stamp with which a view was last read, and the event that its task awaits."""

    rights: Hashable
    stamp: Hashable
    is_due: asyncio.Event


class _Page:
    def __init__(
        self, socket: web.WebSocketResponse, viewer: Viewer, shared: Shared, budget: RefreshBudget
    ) -> None:
        self._socket = socket
        self._viewer = viewer
        self._shared = shared
        self._ended: asyncio.Future[tuple[int, str]] = asyncio.Future()
        self._views: set[tuple[str, Query]] = set()
        self._budget = budget
        self._idle: dict[View, _Idle] = {}
        self._tasks = Supervisor()

    def end(self, code: int, reason: str = "") -> None:
        """Make ``serve`` return this close code and reason. Only the first call has an effect."""
        if not self._ended.done():
            self._ended.set_result((code, reason))

    async def serve(self) -> tuple[int, str]:
        """Receive subscriptions, and send views and heartbeats, until the page ends.

        Returns the WebSocket close code and reason.
        """
        if self._ended.done():
            return self._ended.result()
        async with self._tasks:
            self._start(self._receive_queries())
            self._start(self._send_heartbeats())
            return await self._ended

    def _start(self, part: Coroutine[Any, Any, None], key: Hashable = None) -> None:
        """Run ``part`` as a task that can be cancelled by ``key``.

        The page ends when the task returns or raises, but not if it is cancelled.
        """
        self._tasks.awaited("console page", part, key=key).add_done_callback(self._part_ended)

    def _part_ended(self, task: asyncio.Task[None]) -> None:
        """End the page with the close code for a finished task's outcome, unless it was cancelled.

        An unexpected exception is logged.
        """
        if task.cancelled():
            return
        match task.exception():
            case None:
                self.end(WSCloseCode.OK)
            case LoggedOut():
                self.end(LOGGED_OUT)
            case msgspec.DecodeError():
                self.end(WSCloseCode.UNSUPPORTED_DATA, "The message is malformed")
            case Refusal() | StorageError() | ConnectionError() | TimeoutError():
                self.end(WSCloseCode.GOING_AWAY)
            case error:
                _log.error("a console page failed unexpectedly", exc_info=error)
                self.end(WSCloseCode.INTERNAL_ERROR)

    async def _send(self, message: bytes) -> None:
        """Send a text frame. Raise ``TimeoutError`` if the client stalls for ``STALL_SECONDS``."""
        async with asyncio.timeout(STALL_SECONDS):
            await self._socket.send_frame(message, WSMsgType.TEXT)

    async def _send_heartbeats(self) -> None:
        """Look for changed views and send a heartbeat every ``TICK_SECONDS``, until cancelled.

        A heartbeat has the time, the zone's level, and whether this server is serving and
        has a leader.

        Raises:
            LoggedOut: the login has ended.
        """
        services = self._viewer.services
        while True:
            self._wake_changed_views(self._viewer.rights())
            status = services.database.status()
            is_led = status.role is Role.SOLO or status.leader_id != NO_SERVER
            beat = {"now": services.now(), "is_current": is_led and status.serving}
            await self._send(msgspec.json.encode(beat | {"level": services.level}))
            await self._shared.ticks.next()

    async def _receive_queries(self) -> None:
        """Apply each subscription message, until the page disconnects or sends a non-text frame."""
        async for message in self._socket:
            if message.type is not WSMsgType.TEXT:
                return
            await self._viewer.charged(self._change_views(message.data))

    async def _change_views(self, message: str) -> None:
        """Replace the subscriptions with those in a JSON message, starting and cancelling tasks."""
        wanted = set(msgspec.json.decode(message, type=_Wanted).items())
        for key in self._views - wanted:
            self._tasks.cancel(key)
        for key in wanted - self._views:
            self._start(self._follow(*key), key)
        self._views = wanted

    async def _follow(self, key: str, query: Query) -> None:
        """Send a view under ``key``, and again whenever it changes, until cancelled.

        A failed read is sent as an error, and audited if the first one lacked a right. An unknown
        view raises ``msgspec.DecodeError``.
        """
        viewer = self._viewer
        if query.view not in VIEWS:
            raise msgspec.DecodeError
        view = VIEWS[query.view](viewer, self._shared, query)
        sent = b""
        try:
            while True:
                rights = viewer.rights()
                stamp = viewer.every(REREAD_SECONDS), view.stamp()
                work = viewer.work()
                message, failure = await viewer.charged(_encode(key, view), work)
                if sent:  # Opening a page is not a refresh.
                    self._budget.charge(view, viewer.uid, work.seconds)
                if message != sent:
                    if failure and not sent:  # A page that was open already asked for nothing.
                        viewer.note_refusal(query.view, query.id, failure)
                    await self._send(sent := message)
                if (rest := REST_FACTOR * work.seconds) > TICK_SECONDS:
                    await asyncio.sleep(rest)
                self._idle[view] = idle = _Idle(rights, stamp, asyncio.Event())
                await idle.is_due.wait()
        finally:
            self._idle.pop(view, None)
            self._budget.remove(view)

    def _wake_changed_views(self, rights: Hashable) -> None:
        """Wake each idle view that has changed and is within the budget; all if ``rights`` have."""
        period = self._viewer.every(REREAD_SECONDS)
        for view, idle in list(self._idle.items()):
            if rights != idle.rights or (
                self._budget.allows(view) and (period, view.stamp()) != idle.stamp
            ):
                del self._idle[view]
                idle.is_due.set()


async def _encode(key: str, view: View) -> tuple[bytes, Failure | None]:
    """Compute a view, and return its JSON message under ``key``, and the ``Failure`` or None."""
    result, failure = await _read(view)
    return msgspec.json.encode({"key": key} | result), failure


async def _read(view: View) -> tuple[Json, Failure | None]:
    """Compute a view, and return a pair: the message for the page, and the ``Failure`` or None.

    The message has the view under ``data``, or else a text under ``error``. A database error gives
    an error message without a ``Failure``.
    """
    try:
        return {"data": await view.read()}, None
    except Failure as failure:
        return {"error": wording.sentence(failure.reason)}, failure
    except StorageError:
        return {"error": NO_DATABASE}, None
