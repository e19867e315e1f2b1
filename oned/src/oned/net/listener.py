"""A TCP listener that limits connections at accept time, in total and per client address.

An idle connection costs its client nothing. At a limit, the connection that has waited longest for
a request is therefore evicted. Real clients send their request immediately, so they still get
through. A new connection is refused only if all others are busy with requests.
"""

import asyncio
import errno
import ipaddress
import resource
import socket
import ssl
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Awaitable, Callable, Hashable
from contextlib import suppress
from typing import Any

import structlog
from aiohttp import web

from oned.base.background import Supervisor
from oned.net import protocols
from oned.net.accepted import AcceptedConnections, Ends
from oned.net.http import Handler

ACCEPTS_IN_ROUND = 32
"""Connections accepted before yielding to the event loop. A handshake costs a millisecond."""

HANDSHAKE_SECONDS = 10.0

EXHAUSTED_PAUSE_SECONDS = 0.1
"""How long to stop accepting after the system ran out of descriptors or memory."""

DESCRIPTORS_WANTED = 65_536
"""The limit of open files to ask for. The usual soft limit of 1,024 exists for old programs."""

_EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_REFUSAL = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\nContent-Length: 32\r\n"
    b"Retry-After: 1\r\nX-One-Not-Run: 1\r\nX-One-Failure: transient\r\nConnection: close\r\n\r\n"
    b"Too many connections, try again\n"
)

type Rejected = Callable[[str], object]
"""Called with the limit that was hit: ``connections`` or ``connections_by_address``."""

_log = structlog.get_logger()


def raise_descriptor_limit() -> int:
    """Raise the soft limit of open files towards ``DESCRIPTORS_WANTED``, and return the limit.

    If there is no limit, return ``DESCRIPTORS_WANTED``.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = DESCRIPTORS_WANTED if hard == resource.RLIM_INFINITY else min(hard, DESCRIPTORS_WANTED)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        return wanted
    return DESCRIPTORS_WANTED if soft == resource.RLIM_INFINITY else soft


def _is_dual_stack(host: str) -> bool:
    """Return True if ``host`` is ``::``, which stands for all IPv6 and IPv4 addresses."""
    return ":" in host and ipaddress.IPv6Address(host).is_unspecified


class _Connection:
    """An accepted connection. ``address`` is None once it no longer counts against the limits."""

    __slots__ = ("address", "ends", "is_answering", "is_exposed", "task", "transport")

    def __init__(self, address: Hashable) -> None:
        self.address = address
        self.ends: Ends | None = None
        self.is_answering = False
        self.is_exposed = False  # it comes from another machine, without TLS
        self.transport: asyncio.BaseTransport | None = None


class Listener:
    """Accepts connections for an HTTP server.

    Args:
        server: of an aiohttp runner that is set up. The runner closes the connections.
        host: the address to listen on; ``::`` means all IPv6 and IPv4 addresses.
        port: 0 for any free port.
        shared_port: a second port with ``SO_REUSEPORT``, opened by ``share``; 0 for none.
        backlog: the length of the kernel's accept queue.
        most: the limit of open connections.
        most_by_address: the limit per client address.
        context: enables TLS.
        refusal: returns the answer to plain HTTP from another machine's address, or None to serve
            it. This machine is always served.
        hsts_seconds: the max-age of Strict-Transport-Security over TLS; 0 for no such header.
        rejected: see ``Rejected``.
        until_due: awaited with the client's address before the handshake, to throttle it.
        front: returns the protocol that gets a new connection instead of the server's. It must
            pass on the connection, or its loss.
        accepted: is told of each connection.
    """

    def __init__(
        self,
        server: web.Server,
        host: str,
        port: int,
        *,
        shared_port: int = 0,
        backlog: int,
        most: int,
        most_by_address: int,
        context: ssl.SSLContext | None = None,
        refusal: Callable[[str], protocols.Refusal | None] = lambda _address: None,
        hsts_seconds: int = 0,
        rejected: Rejected | None = None,
        until_due: Callable[[Hashable], Awaitable[None]] | None = None,
        front: Callable[[Handler], asyncio.Protocol] | None = None,
        accepted: AcceptedConnections | None = None,
    ) -> None:
        self._server = server
        self._host = host
        self._port = port
        self._shared_port = shared_port
        self._backlog = backlog
        self._most = most
        self._most_by_address = min(most, most_by_address)
        self._context = context
        self._refusal = refusal
        self._hsts_seconds = hsts_seconds
        self._rejected = rejected
        self._until_due = until_due
        self._front = front
        self._accepted = accepted or AcceptedConnections()
        self._sockets: list[socket.socket] = []
        self._by_protocol: dict[Any, _Connection] = {}
        self._count: Counter[Hashable] = Counter()
        self._total = 0
        self._opening = Supervisor()
        # Idle connections, which may be evicted, oldest first.
        self._idle: OrderedDict[_Connection, None] = OrderedDict()
        self._idle_by_address: dict[Hashable, OrderedDict[_Connection, None]] = defaultdict(
            OrderedDict
        )
        self._lost = server.connection_lost
        server.connection_lost = self._connection_lost  # type: ignore[method-assign,assignment]

    async def start(self) -> None:
        """Start listening.

        Raises:
            OSError: the address cannot be bound.
        """
        try:
            await self._listen(self._port)
        except OSError:
            self.stop()
            raise
        loop = asyncio.get_running_loop()
        for listening in self._sockets:
            loop.add_reader(listening, self._accept, listening)

    async def share(self, *, wanted: bool) -> None:
        """Start (``wanted``) or stop listening on the second, ``SO_REUSEPORT`` port, if any.

        Stopping also closes that port's idle connections.

        Raises:
            OSError: the port cannot be bound.
        """
        loop = asyncio.get_running_loop()
        port = self._shared_port
        shared = [sock for sock in self._sockets if sock.getsockname()[1] == port]
        if not port or wanted == bool(shared):
            return
        if wanted:
            before = len(self._sockets)
            try:
                await self._listen(port, is_shared=True)
            finally:
                for listening in self._sockets[before:]:
                    loop.add_reader(listening, self._accept, listening)
            return
        for listening in shared:
            loop.remove_reader(listening)
            self._sockets.remove(listening)
            listening.close()
        for transport in [idle.transport for idle in self._idle if idle.transport]:
            if (address := transport.get_extra_info("sockname")) and address[1] == port:
                transport.close()

    async def _listen(self, port: int, *, is_shared: bool = False) -> None:
        """Bind a listening socket on ``port`` for each address of the configured host.

        ``is_shared`` sets ``SO_REUSEPORT``. The caller starts accepting.
        """
        if _is_dual_stack(self._host):
            self._bind_dual_stack(port, is_shared=is_shared)
            return
        addresses = await asyncio.get_running_loop().getaddrinfo(
            self._host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
        for family, _, _, _, address in dict.fromkeys(addresses):
            self._bind(family, address, is_shared=is_shared)

    def _bind_dual_stack(self, port: int, *, is_shared: bool) -> None:
        """Bind a socket per family, so that logs and limits never see IPv4-mapped addresses."""
        try:
            port = self._bind(socket.AF_INET6, ("", port), is_shared=is_shared)
        except OSError as error:
            if error.errno not in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL):
                raise
            _log.warning("listening on IPv4 only", port=port, error=error.strerror)
            self._bind(socket.AF_INET, ("", port), is_shared=is_shared)
            return
        try:
            self._bind(socket.AF_INET, ("", port), is_shared=is_shared)
        except OSError as error:  # A proxy may serve IPv4 on the same port.
            _log.warning("listening on IPv6 only", port=port, error=error.strerror)

    def _bind(self, family: int, address: tuple[Any, ...], *, is_shared: bool) -> int:
        """Add a listening socket, and return its port."""
        listening = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, int(is_shared))
            if family == socket.AF_INET6:
                listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            listening.setblocking(False)
            listening.bind(address)
            listening.listen(self._backlog)
        except OSError:
            listening.close()
            raise
        self._accepted.prepare(listening)
        self._sockets.append(listening)
        return int(listening.getsockname()[1])

    def stop(self) -> None:
        """Stop accepting. Open connections are not closed."""
        loop = asyncio.get_running_loop()
        for listening in self._sockets:
            with suppress(ValueError):
                loop.remove_reader(listening)
            listening.close()
        self._sockets = []

    @property
    def sockets(self) -> tuple[socket.socket, ...]:
        """The listening sockets."""
        return tuple(self._sockets)

    @property
    def port(self) -> int:
        """The bound port, even if the system chose it."""
        return int(self._sockets[0].getsockname()[1])

    @property
    def has_connections(self) -> bool:
        """Whether any connection is open, including those in their TLS handshake."""
        return self._total > 0

    def refusal_for(self, protocol: object) -> protocols.Refusal | None:
        """Return the answer to a further request on a connection, or None to serve it.

        Plain HTTP may have ended since the connection was opened.
        """
        connection = self._by_protocol.get(protocol)
        if connection is None or not connection.is_exposed or connection.address is None:
            return None
        return self._refusal(str(connection.address))

    def set_busy(self, protocol: object, *, is_busy: bool, is_stream: bool = False) -> None:
        """Mark a connection as busy with a request, or as idle. Only idle ones are evicted.

        A stream, such as a WebSocket, has no last answer for which the next leader could wait.
        """
        connection = self._by_protocol.get(protocol)
        if connection is None or connection.address is None:
            return
        connection.is_answering = is_busy and not is_stream
        if is_busy:
            self._mark_busy(connection)
        else:
            self._mark_idle(connection)

    def _mark_busy(self, connection: _Connection) -> None:
        """Remove a connection from the queues of those that may be evicted."""
        self._idle.pop(connection, None)
        self._idle_by_address[connection.address].pop(connection, None)

    def _mark_idle(self, connection: _Connection) -> None:
        """Add a connection to the queues of those that may be evicted."""
        self._idle[connection] = None
        self._idle_by_address[connection.address][connection] = None

    def _accept(self, listening: socket.socket) -> None:
        """Accept up to ``ACCEPTS_IN_ROUND`` connections; pause if descriptors or memory run out."""
        for _ in range(ACCEPTS_IN_ROUND):
            try:
                accepted, address = listening.accept()
            except BlockingIOError, InterruptedError, ConnectionAbortedError:
                break
            except OSError as error:
                if error.errno not in _EXHAUSTED:
                    raise
                self._pause(listening, error)
                break
            self._admit(accepted, address)
        self._accepted.report()

    def _pause(self, listening: socket.socket, error: OSError) -> None:
        """Stop accepting for a moment. The socket stays readable, so the event loop would spin."""
        _log.warning("no connection can be accepted", error=error.strerror)
        if self._rejected:
            self._rejected("connections")
        loop = asyncio.get_running_loop()
        loop.remove_reader(listening)

        def resume() -> None:
            """Accept connections again, unless the socket was closed during the pause."""
            if listening in self._sockets:
                loop.add_reader(listening, self._accept, listening)

        loop.call_later(EXHAUSTED_PAUSE_SECONDS, resume)

    def _admit(self, accepted: socket.socket, client: tuple[Any, ...]) -> None:
        """Count a new connection and start its task, evicting an idle one at a limit.

        Refuse the new connection if none can be evicted.
        """
        address = client[0]
        is_free = self._make_room(
            "connections_by_address",
            self._count[address] >= self._most_by_address,
            self._idle_by_address.get(address),
        ) and self._make_room("connections", self._total >= self._most, self._idle)
        if not is_free:
            self._refuse(accepted)
            return
        accepted.setblocking(False)
        with suppress(OSError):
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = _Connection(address)
        connection.ends = self._accepted.add(accepted, client, lambda: connection.is_answering)
        self._count[address] += 1
        self._total += 1
        self._mark_idle(connection)
        self._opening.spawn("new connection", self._open(connection, accepted), key=connection)

    def _make_room(
        self, reason: str, is_full: bool, waiting: OrderedDict[_Connection, None] | None
    ) -> bool:
        """Return True if a new connection fits, after evicting one if the limit is reached.

        If ``is_full``, report ``reason`` to the ``rejected`` callback, and abort the oldest idle
        connection in ``waiting``. Return False if there is none.
        """
        if not is_full:
            return True
        if self._rejected:
            self._rejected(reason)
        if not waiting:
            return False
        self._close(next(iter(waiting)))
        return True

    def _refuse(self, accepted: socket.socket) -> None:
        """Close a new connection, after sending status 503 unless the client seems to use TLS."""
        with suppress(OSError):
            accepted.setblocking(False)
            if (is_tls := protocols.peek(accepted)) is None:
                is_tls = self._context is not None and protocols.is_remote(accepted)
            if not is_tls:
                accepted.send(_REFUSAL)
                accepted.shutdown(socket.SHUT_WR)
        accepted.close()

    async def _open(self, connection: _Connection, accepted: socket.socket) -> None:
        """Hand a connection to the HTTP server, after the TLS handshake if there is one.

        A throttled client waits first. The connection is closed if the handshake fails, or if the
        client may not use plain HTTP.
        """
        handler: Handler | None = None

        def protocol() -> Any:
            """Create and register the connection's HTTP handler, and return the asyncio protocol.

            That is the handler, wrapped by the listener's ``front`` callback if there is one.
            """
            nonlocal handler
            handler = Handler(self._server, self._hsts_seconds if context else 0)
            self._by_protocol[handler] = connection
            return handler if self._front is None else self._front(handler)

        loop = asyncio.get_running_loop()
        context = self._context
        try:
            if self._until_due is not None:
                await self._until_due(connection.address)
            if context is not None and not await protocols.begins_tls(accepted):
                context = None
                connection.is_exposed = protocols.is_remote(accepted)
                if connection.is_exposed and (refusal := self._refusal(str(connection.address))):
                    await protocols.refuse(accepted, refusal)
                    raise ConnectionAbortedError
            timeout = None if context is None else HANDSHAKE_SECONDS
            connection.transport, _ = await loop.connect_accepted_socket(
                protocol, accepted, ssl=context, ssl_handshake_timeout=timeout
            )
        except OSError, asyncio.CancelledError:  # as are SSLError and TimeoutError
            accepted.close()
            self._by_protocol.pop(handler, None)  # a failed handshake reports no lost connection
            self._forget(connection)

    def _close(self, connection: _Connection) -> None:
        """Abort a connection and stop counting it."""
        self._forget(connection)
        if isinstance(connection.transport, asyncio.Transport):
            connection.transport.abort()
        else:
            self._opening.cancel(connection)

    def _connection_lost(self, protocol: Any, error: BaseException | None = None) -> None:
        """Stop counting a closed connection, and pass the event on to the aiohttp server."""
        connection = self._by_protocol.pop(protocol, None)
        if connection is not None:
            self._forget(connection)
        self._lost(protocol, error)

    def _forget(self, connection: _Connection) -> None:
        """Stop counting a connection. Idempotent."""
        if connection.address is None:
            return
        self._mark_busy(connection)
        self._count[connection.address] -= 1
        if not self._count[connection.address]:
            del self._count[connection.address], self._idle_by_address[connection.address]
        self._total -= 1
        self._accepted.remove(connection.ends)
        connection.address = None
