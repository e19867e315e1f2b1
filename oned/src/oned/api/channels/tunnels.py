"""``GET /tunnel/vm/ID/...``: a WebSocket to a VM's console, or to a TCP port of its guest.

Each server connects to the host itself, so a failover does not affect a tunnel. A block is
read only after the previous one was passed on, so a slow end slows the other one down.

The copying functions wrap each send in ``charged``, which counts its CPU time against the user's
fair share.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import quote

import structlog
from aiohttp import WSCloseCode, WSMsgType, web

from oned.api.channels.http_access import Refusal, authenticate, session_of
from oned.api.freshness import Tables
from oned.api.services import Services
from oned.base import background
from oned.base.constants import TUNNEL_ERROR_HEADER
from oned.base.errors import StorageError
from oned.model.access.callers import Caller
from oned.model.audit import describing
from oned.model.calls import failures
from oned.model.calls.registry import integer, string
from oned.resources.vms.guest.tunnels import Destination, Wanted, resolve
from oned.transactions.fair_scheduling import Work
from oned.transactions.readers import Current
from oned.transactions.shares import Payer, Shares
from oned.transactions.streams import Stream, StreamError

PATH = "/tunnel"

PER_USER = 32
CONNECTIONS_PER_TUNNEL = 4
"""Tunnels get at most a quarter of MAX_CONN, so that calls always get through."""
MESSAGE_BYTES = 2**20
PING_SECONDS = 10.0
"""Keeps proxies from closing an idle tunnel."""
SILENCE_SECONDS = 60.0
"""A silent client is pinged after this, and dropped if it stays silent half as long again."""
RECHECK_SECONDS = 5.0
UNCONFIRMED_SECONDS = 60.0
"""A server without a leader cannot know of revoked rights, and closes its tunnels after this."""

_REASON_BYTES = 123
_PORT_MAX = 65535
_URL = re.compile(
    rf"{PATH}/vm/(\d{{1,9}})/(?:(vnc|serial)|tcp/([1-9]\d{{0,4}})(?:\?nic=(\d{{1,9}}))?)", re.ASCII
)
_TUNNEL = describing.action("vm.tunnel", integer("id"), string("type"), integer("port"))
_Charged = Callable[[Coroutine[Any, Any, None]], Awaitable[None]]
_log = structlog.get_logger()


class _End(NamedTuple):
    """The close code and the reason with which a tunnel's WebSocket is closed."""

    code: WSCloseCode = WSCloseCode.OK
    reason: str = ""


class Tunnels:
    def __init__(self, services: Services) -> None:
        self._services = services
        most = max(services.config.xmlrpc.max_conn // CONNECTIONS_PER_TUNNEL, 1)
        self._shares = Shares(most, PER_USER)
        self._stopping = asyncio.Event()

    def stop(self) -> None:
        """Signal all open tunnels to close because this server stops. Does not wait for them."""
        self._stopping.set()

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve a tunnel to its end, or return an HTTP error."""
        try:
            return await self._serve(request)
        except StreamError as error:
            refusal = Refusal(502, str(error))
        except Refusal as error:
            refusal = error
        response = refusal.response
        response.headers[TUNNEL_ERROR_HEADER] = quote(str(refusal))
        response.force_close()
        return response

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        """Authorize, open and audit a tunnel, relay data until it ends, and return the WebSocket.

        Raises:
            Refusal: the request is invalid or not allowed, this server is not up to date, or there
                are too many tunnels.
            StreamError: the stream to the host cannot be opened.
        """
        socket = web.WebSocketResponse(
            protocols=("binary",),
            compress=False,
            max_msg_size=MESSAGE_BYTES + 1,
            heartbeat=SILENCE_SECONDS,
            timeout=SILENCE_SECONDS,
        )
        wanted = _parse(request)
        if request.method != "GET" or not socket.can_prepare(request):
            raise Refusal(400, "A tunnel is opened with a WebSocket handshake")
        _check_origin(request)
        if await self._services.freshness.catch_up() is not Tables.CURRENT:
            raise Refusal(503, failures.NO_LEADER)
        caller, destination = await self._authorize(request, wanted)
        log = _log.bind(
            uid=caller.uid, address=self._services.clients.address(request), **wanted._asdict()
        )
        if refusal := self._shares.refusal(payer := Payer.of(caller)):
            self._services.metrics.reject("tunnels")
            raise Refusal(429, f"Too many tunnels: {refusal}")
        with self._shares.holding(payer):
            async with self._services.streams.open(
                destination.target, "tunnel", destination.request
            ) as stream:
                try:
                    await socket.prepare(request)
                except ConnectionError:
                    raise Refusal(400, "The client has disconnected") from None
                log.info("tunnel opened")
                self._services.audit.note(caller, _TUNNEL, wanted)
                charged = partial(self._charged, caller)
                end = await self._run_until_one_ends(
                    _to_guest(socket, stream, charged),
                    _to_client(stream, socket, charged),
                    _ping(socket),
                    self._recheck(request, wanted, destination),
                )
            log.info("tunnel closed", reason=end.reason)
            await _close(request, socket, end)
        return socket

    async def _authorize(
        self, request: web.BaseRequest, wanted: Wanted
    ) -> tuple[Caller, Destination]:
        """Authenticate and authorize a request. Return its caller and where the tunnel leads.

        Raises:
            Refusal: the login or the tunnel is refused, or the database is unavailable.
        """
        services = self._services
        caller = await authenticate(
            services, session_of(request), services.clients.address(request)
        )
        try:
            return caller, resolve(services.call("tunnel", caller, Current(services)), wanted)
        except failures.Failure as failure:
            services.audit.refusal(caller, _TUNNEL, wanted, failure)
            raise Refusal.of(failure) from None
        except StorageError:
            raise Refusal(503, failures.NO_DATABASE) from None

    async def _charged(self, caller: Caller, sending: Coroutine[Any, Any, None]) -> None:
        """Await ``sending``, and charge its CPU time to the caller's fair share."""
        turns = self._services.turns
        await turns.run(Work(turns.account(caller.uid), is_authenticated=True), sending)

    async def _run_until_one_ends(self, *parts: Coroutine[Any, Any, _End]) -> _End:
        """Run a tunnel's coroutines until the first ends, and return the close code and reason.

        A stream error, a refusal or a disconnect is converted into such a result.
        """
        try:
            return await background.first(*parts)
        except StreamError as error:
            return _End(WSCloseCode.INTERNAL_ERROR, str(error))
        except Refusal as refusal:
            return _End(WSCloseCode.POLICY_VIOLATION, str(refusal))
        except ConnectionError:
            return _End(WSCloseCode.GOING_AWAY, "The client has disconnected")

    async def _recheck(self, request: web.BaseRequest, wanted: Wanted, opened: Destination) -> _End:
        """Authorize an open tunnel again every ``RECHECK_SECONDS``, until it must be closed.

        Returns:
            The close code and reason, if the server stops, has been unable to catch up with a
            leader for too long, or the destination differs from ``opened``.

        Raises:
            Refusal: the caller is no longer authorized.
            ConnectionResetError: the client has disconnected.
        """
        now = self._services.sources.now
        confirmed = now()
        while request.transport is not None and not request.transport.is_closing():
            with suppress(TimeoutError):
                async with asyncio.timeout(RECHECK_SECONDS):
                    await self._stopping.wait()
                return _End(WSCloseCode.GOING_AWAY, "The server stops")
            if await self._services.freshness.confirm() is Tables.CURRENT:
                confirmed = now()
            elif now() - confirmed > UNCONFIRMED_SECONDS:
                return _End(WSCloseCode.GOING_AWAY, "The server has no leader")
            if (await self._authorize(request, wanted))[1] != opened:
                return _End(WSCloseCode.GOING_AWAY, "The VM's host or address has changed")
        raise ConnectionResetError


def _parse(request: web.BaseRequest) -> Wanted:
    """Read the VM, tunnel type, port and NIC from the URL. Raise ``Refusal`` if it is invalid."""
    match = _URL.fullmatch(request.path_qs)
    if match is None or int(match[3] or 0) > _PORT_MAX:
        raise Refusal(
            404, f"A tunnel is at {PATH}/vm/ID/ followed by vnc, serial or tcp/PORT[?nic=ID]"
        )
    vm, console, port, nic = match.groups()
    return Wanted(int(vm), console or "tcp", int(port or 0), int(nic) if nic else None)


def _check_origin(request: web.BaseRequest) -> None:
    """Raise ``Refusal`` if the request has an Origin header that differs from its Host.

    Browsers add stored credentials to a WebSocket that a page of any site opens.
    """
    origin = request.headers.get("Origin")
    if (
        origin is not None
        and origin.partition("://")[2].lower() != request.headers.get("Host", "").lower()
    ):
        raise Refusal(403, "A page of another site may not open a tunnel")


async def _to_guest(socket: web.WebSocketResponse, stream: Stream, charged: _Charged) -> _End:
    """Copy the client's binary messages to the guest, and return why the copying ended.

    An empty message sends EOF. A text message, or any message after EOF, ends the tunnel.
    """
    has_ended = False
    async for message in socket:
        if message.type is WSMsgType.ERROR:
            return _End(WSCloseCode.PROTOCOL_ERROR, str(message.data))
        if message.type is not WSMsgType.BINARY or has_ended:
            return _End(
                WSCloseCode.UNSUPPORTED_DATA, "Send binary messages, and none after an empty one"
            )
        if has_ended := not message.data:
            stream.write_eof()
        else:
            with suppress(StreamError):  # the reader reports it, after the guest's last output
                await charged(stream.write(message.data))
    return _End()


async def _to_client(stream: Stream, socket: web.WebSocketResponse, charged: _Charged) -> _End:
    """Copy the guest's output to the client until EOF, and return a normal close code."""
    while block := await stream.read():
        await charged(socket.send_bytes(block))
    return _End()


async def _ping(socket: web.WebSocketResponse) -> _End:
    """Ping the client every ``PING_SECONDS``. Ends only by an exception or cancellation."""
    while True:
        await asyncio.sleep(PING_SECONDS)
        await socket.ping()


async def _close(request: web.BaseRequest, socket: web.WebSocketResponse, end: _End) -> None:
    """Close the WebSocket as ``end`` says, and abort the connection if data remains unsent."""
    reason = end.reason.encode()[:_REASON_BYTES].decode(errors="ignore").encode()
    with suppress(TimeoutError):
        async with asyncio.timeout(SILENCE_SECONDS):
            await socket.close(code=end.code, message=reason)
    # A client that does not read would otherwise keep its connection for ever.
    if request.transport is not None and request.transport.get_write_buffer_size():
        request.transport.abort()
