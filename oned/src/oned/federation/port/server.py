"""The HTTPS server for other zones' requests. A zone is identified by its TLS certificate."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import msgspec
from aiohttp import web

from oned.base.errors import OutcomeUnknown, ProposalError
from oned.federation.port import wire
from oned.model.calls.failures import Failure
from oned.model.calls.replies import failure_headers
from oned.model.federation.joining import Answer, Application, Inquiry, Question
from oned.model.federation.membership import MemberZone
from oned.model.federation.messages import MESSAGE_MAX, Leave, LinkError, Reply, Request
from oned.model.federation.successions import Successions
from oned.net import tls
from oned.net.http import continuing
from oned.net.listener import Listener

CONNECTIONS = 512
CONNECTIONS_BY_ADDRESS = 256
BACKLOG = 128

READ_SECONDS = 20.0
"""How long a request's body may take."""

IDLE_SECONDS = 75.0
"""The keepalive timeout. It exceeds the client's, so no connection closes as a request is sent."""

GRACE_SECONDS = 1.0
"""How long requests in progress may take once the port is closed."""

NO_MEMBER = "this zone is not a member of its federation"

_QUESTIONS = {wire.INQUIRE: Inquiry, wire.JOIN: Application}


class Server:
    """The listening side.

    Args:
        handle: answers the request of the zone with this ID.
        admit: answers a zone that wants to join.
        introduce: takes anybody's successions, and returns this zone's.
    """

    def __init__(
        self,
        handle: Callable[[int, Request], Awaitable[Reply]],
        admit: Callable[[Question], Awaitable[Answer]],
        introduce: Callable[[Successions], Awaitable[Successions]] | None = None,
    ) -> None:
        self._handle = handle
        self._admit = admit
        self._introduce = introduce
        self._chain = b""
        self._context = tls.Renewable(ssl.PROTOCOL_TLS_SERVER)
        self._zones: dict[str, int] = {}
        self._senders: dict[asyncio.Transport, str] = {}
        self._open: tuple[Listener, web.ServerRunner] | None = None

    def trust(self, chain: bytes, members: Sequence[MemberZone]) -> None:
        """Present the certificate and key in ``chain``, and accept calls only from ``members``.

        Connections of former members are aborted. If ``chain`` has changed, so are those of all
        members, so that each sees the new certificate.
        """
        is_new = chain != self._chain
        self._chain = chain
        self._context.current = wire.server_context(
            chain, [member.certificate for member in members]
        )
        self._zones = {
            wire.fingerprint(ssl.PEM_cert_to_DER_cert(member.certificate)): member.zone_id
            for member in members
        }
        for transport, fingerprint in list(self._senders.items()):
            if is_new or fingerprint not in self._zones:
                transport.abort()

    async def start(self, host: str, port: int) -> None:
        """Start listening, unless the server already is. Call ``trust`` first.

        Raises:
            OSError: the address cannot be bound.
        """
        if self._open is not None:
            return
        server = web.Server(
            continuing(self._answer),
            access_log=None,
            keepalive_timeout=IDLE_SECONDS,
            auto_decompress=False,
        )
        runner = web.ServerRunner(server, shutdown_timeout=GRACE_SECONDS)
        await runner.setup()
        listener = Listener(
            server,
            host,
            port,
            backlog=BACKLOG,
            most=CONNECTIONS,
            most_by_address=CONNECTIONS_BY_ADDRESS,
            context=self._context,
        )
        await listener.start()
        self._open = listener, runner

    async def stop(self) -> None:
        """Stop listening, and close the connections after a short grace period. Idempotent."""
        if self._open is not None:
            listener, runner = self._open
            self._open = None
            listener.stop()
            await runner.cleanup()
            self._senders.clear()

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Route an HTTP request by its path, and return the response or raise an HTTP error.

        A refusal is 403, an unknown outcome 500, and another request that could not run 503.
        """
        try:
            if (request.method, request.path) == ("POST", wire.CALL):
                return await self._call(request)
            if request.method == "POST" and (kind := _QUESTIONS.get(request.path)):
                return _encoded(await self._admit(await _read(request, kind, wire.JOIN_BYTES)))
            if (request.method, request.path) == ("POST", wire.SUCCESSIONS) and self._introduce:
                heard = await _read(request, Successions, wire.SUCCESSIONS_BYTES)
                return _encoded(await self._introduce(heard))
        except Failure as failure:
            headers = failure_headers(failure.kind, failure.attribute)
            raise web.HTTPForbidden(text=failure.text, headers=headers) from None
        except (LinkError, ProposalError) as error:
            may_have_run = isinstance(error, OutcomeUnknown) or getattr(
                error, "may_have_run", False
            )
            status = (
                wire.UNKNOWN_OUTCOME if may_have_run else web.HTTPServiceUnavailable.status_code
            )
            return web.Response(status=status, text=str(error))
        if request.method != "GET" or not request.path.startswith(wire.HELLO):
            raise web.HTTPNotFound
        if request.path.removeprefix(wire.HELLO) not in self._zones:
            raise web.HTTPForbidden(text=NO_MEMBER)
        return web.Response()

    async def _call(self, request: web.BaseRequest) -> web.Response:
        """Identify the sender by its certificate, run its request, and return the reply.

        Raises HTTP 403 if it is no member, and 503 if the port is closing.
        """
        transport = request.transport
        der = transport and transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        fingerprint = wire.fingerprint(der) if der else ""
        if transport is None or fingerprint not in self._zones:
            raise web.HTTPForbidden(text=NO_MEMBER)
        if self._open is None:
            raise web.HTTPServiceUnavailable(text="its leader is changing")
        if transport not in self._senders:
            self._senders = {
                connection: sender
                for connection, sender in self._senders.items()
                if not connection.is_closing()
            }
            self._senders[transport] = fingerprint
        listener = self._open[0]
        listener.set_busy(request.protocol, is_busy=True)
        try:
            message: Request = await _read(request, Request, MESSAGE_MAX)
            if (zone_id := self._zones.get(fingerprint)) is None:
                raise web.HTTPForbidden(text=NO_MEMBER)
            if isinstance(message, Leave):  # Its expulsion must not abort the reply.
                self._senders.pop(transport, None)
            return _encoded(await self._handle(zone_id, message))
        except Failure as failure:  # Failures of a request are replies, so this is unexpected.
            raise LinkError(failure.text, may_have_run=True) from None
        finally:
            listener.set_busy(request.protocol, is_busy=False)


async def _read(request: web.BaseRequest, kind: Any, limit: int) -> Any:
    """Decode a MessagePack body of up to ``limit`` bytes as ``kind``, or raise an HTTP error."""
    try:
        async with asyncio.timeout(READ_SECONDS):
            body = await wire.read(request.content, limit)
        if body is None:
            raise web.HTTPRequestEntityTooLarge(limit, text=f"a request has {limit} bytes at most")
        return msgspec.msgpack.decode(body, type=kind)
    except TimeoutError, ConnectionError:
        raise web.HTTPRequestTimeout from None
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise web.HTTPBadRequest(text=f"the request is not understood: {error}") from None


def _encoded(reply: object) -> web.Response:
    """Return a 200 response whose body is ``reply`` in MessagePack."""
    return web.Response(body=msgspec.msgpack.encode(reply))
