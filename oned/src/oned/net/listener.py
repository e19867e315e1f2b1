"""A port whose connections are bounded from the moment they are accepted, in all and by address.

A connection without a complete request costs its sender nothing. So at a bound, the one
that has waited longest for a request makes way for the new one: who means to call does so at once,
and gets through. Only when every connection is at work is a new one refused.
"""

from __future__ import annotations

import asyncio
import errno
import ipaddress
import resource
import socket
import ssl
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Awaitable, Callable, Hashable
from contextlib import suppress
from typing import Any, TypeAlias

import structlog
from aiohttp import web

ACCEPTS_IN_ROUND = 32
"""Connections accepted before the loop does something else; a handshake costs a millisecond."""

HANDSHAKE_SECONDS = 10.0
"""How long a TLS handshake may take."""

EXHAUSTED_PAUSE_SECONDS = 0.1
"""How long nothing is accepted after the system had no descriptor or memory for it."""

DESCRIPTORS_WANTED = 65_536
"""Open files that this process asks for: the usual soft limit of 1,024 is one for old programs."""

_EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_REFUSAL = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\nContent-Length: 32\r\n"
    b"Retry-After: 1\r\nX-One-Not-Run: 1\r\nConnection: close\r\n\r\n"
    b"Too many connections, try again\n"
)

Rejected: TypeAlias = Callable[[str], object]
"""Told why a connection was refused or closed: ``connections`` or ``connections_by_address``."""

_log = structlog.get_logger()


def raise_descriptor_limit() -> int:
    """Let this process open as many files as it may, within reason; how many that are."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = DESCRIPTORS_WANTED if hard == resource.RLIM_INFINITY else min(hard, DESCRIPTORS_WANTED)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        return wanted
    return DESCRIPTORS_WANTED if soft == resource.RLIM_INFINITY else soft


def _is_dual_stack(host: str) -> bool:
    return ":" in host and ipaddress.IPv6Address(host).is_unspecified


class _Connection:
    """One connection, from being accepted to its end."""

    __slots__ = ("address", "task", "transport")

    def __init__(self, address: Hashable) -> None:
        self.address = address
        self.task: asyncio.Task[None] | None = None
        self.transport: asyncio.BaseTransport | None = None


class Listener:
    """Accepts connections for an HTTP server.

    Args:
        server: of a runner that was set up; its connections end with the runner.
        host: address to listen on; ``::`` is every address, IPv6 and IPv4.
        port: 0 for any.
        shared_port: another one, which other processes may listen on, too; 0 for none.
            It is opened by ``share``.
        backlog: connections that the kernel queues.
        most: connections at a time.
        most_by_address: of one address.
        context: with it the port speaks TLS.
        rejected: see ``Rejected``.
        until_due: awaited with the address of a new connection, before its handshake and request.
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
        rejected: Rejected | None = None,
        until_due: Callable[[Hashable], Awaitable[None]] | None = None,
    ) -> None:
        self._server = server
        self._host, self._port, self._shared_port = host, port, shared_port
        self._backlog = backlog
        self._most, self._most_by_address = most, min(most, most_by_address)
        self._context = context
        self._rejected = rejected
        self._until_due = until_due
        self._sockets: list[socket.socket] = []
        self._by_protocol: dict[Any, _Connection] = {}
        self._count: Counter[Hashable] = Counter()
        self._total = 0
        # Those that may make way, the one that has waited longest first.
        self._waiting: OrderedDict[_Connection, None] = OrderedDict()
        self._waiting_by_address: dict[Hashable, OrderedDict[_Connection, None]] = defaultdict(
            OrderedDict
        )
        self._lost = server.connection_lost
        server.connection_lost = self._connection_lost  # type: ignore[method-assign,assignment]

    async def start(self) -> None:
        """Listen.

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
        """Join or leave the shared port. Leaving closes its idle connections.

        Raises:
            OSError: the port cannot be bound.
        """
        loop, port = asyncio.get_running_loop(), self._shared_port
        shared = [each for each in self._sockets if each.getsockname()[1] == port]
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
        for transport in [each.transport for each in self._waiting if each.transport]:
            if (address := transport.get_extra_info("sockname")) and address[1] == port:
                transport.close()

    async def _listen(self, port: int, *, is_shared: bool = False) -> None:
        if _is_dual_stack(self._host):
            self._bind_dual_stack(port, is_shared=is_shared)
            return
        found = await asyncio.get_running_loop().getaddrinfo(
            self._host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
        for family, _, _, _, address in dict.fromkeys(found):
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
        self._sockets.append(listening)
        return int(listening.getsockname()[1])

    def stop(self) -> None:
        """Accept no more; connections stay."""
        loop = asyncio.get_running_loop()
        for listening in self._sockets:
            with suppress(ValueError):
                loop.remove_reader(listening)
            listening.close()
        self._sockets = []

    @property
    def port(self) -> int:
        """The port in use, also when it was chosen by the system."""
        return int(self._sockets[0].getsockname()[1])

    def is_at_work(self, protocol: object, *, at_work: bool) -> None:
        """A connection's request has arrived, or is answered; in between it does not make way."""
        connection = self._by_protocol.get(protocol)
        if connection is None or connection.address is None:
            return
        if at_work:
            self._keep(connection)
        else:
            self._may_make_way(connection)

    def _keep(self, connection: _Connection) -> None:
        self._waiting.pop(connection, None)
        self._waiting_by_address[connection.address].pop(connection, None)

    def _may_make_way(self, connection: _Connection) -> None:
        self._waiting[connection] = None
        self._waiting_by_address[connection.address][connection] = None

    def _accept(self, listening: socket.socket) -> None:
        for _ in range(ACCEPTS_IN_ROUND):
            try:
                accepted, address = listening.accept()
            except (BlockingIOError, InterruptedError, ConnectionAbortedError):
                return
            except OSError as error:
                if error.errno not in _EXHAUSTED:
                    raise
                self._pause(listening, error)
                return
            self._admit(accepted, address[0])

    def _pause(self, listening: socket.socket, error: OSError) -> None:
        """The system has no room: the socket would be readable all along."""
        _log.warning("no connection can be accepted", error=error.strerror)
        if self._rejected:
            self._rejected("connections")
        loop = asyncio.get_running_loop()
        loop.remove_reader(listening)

        def go_on() -> None:
            if listening in self._sockets:
                loop.add_reader(listening, self._accept, listening)

        loop.call_later(EXHAUSTED_PAUSE_SECONDS, go_on)

    def _admit(self, accepted: socket.socket, address: Hashable) -> None:
        is_free = self._make_way(
            "connections_by_address",
            self._count[address] >= self._most_by_address,
            self._waiting_by_address.get(address),
        ) and self._make_way("connections", self._total >= self._most, self._waiting)
        if not is_free:
            self._refuse(accepted)
            return
        accepted.setblocking(False)
        with suppress(OSError):
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = _Connection(address)
        self._count[address] += 1
        self._total += 1
        self._may_make_way(connection)
        connection.task = asyncio.get_running_loop().create_task(self._open(connection, accepted))

    def _make_way(
        self, reason: str, is_full: bool, waiting: OrderedDict[_Connection, None] | None
    ) -> bool:
        """Whether there is room for another one, if need be since another one is closed."""
        if not is_full:
            return True
        if self._rejected:
            self._rejected(reason)
        if not waiting:
            return False
        self._close(next(iter(waiting)))
        return True

    def _refuse(self, accepted: socket.socket) -> None:
        with suppress(OSError):
            accepted.setblocking(False)
            if self._context is None:
                accepted.send(_REFUSAL)
                accepted.shutdown(socket.SHUT_WR)
        accepted.close()

    async def _open(self, connection: _Connection, accepted: socket.socket) -> None:
        """Give a connection to the HTTP server, after its handshake if there is one."""

        def protocol() -> Any:
            made = self._server()
            self._by_protocol[made] = connection
            return made

        loop = asyncio.get_running_loop()
        timeout = None if self._context is None else HANDSHAKE_SECONDS
        try:
            if self._until_due is not None:
                await self._until_due(connection.address)
            connection.transport, _ = await loop.connect_accepted_socket(
                protocol, accepted, ssl=self._context, ssl_handshake_timeout=timeout
            )
        except (OSError, asyncio.CancelledError):  # an SSLError is an OSError
            accepted.close()
            self._forget(connection)
        finally:
            connection.task = None

    def _close(self, connection: _Connection) -> None:
        """Make it end now, and count it no more."""
        self._forget(connection)
        if isinstance(connection.transport, asyncio.Transport):
            connection.transport.abort()
        elif connection.task is not None:
            connection.task.cancel()

    def _connection_lost(self, protocol: Any, error: BaseException | None = None) -> None:
        connection = self._by_protocol.pop(protocol, None)
        if connection is not None:
            self._forget(connection)
        self._lost(protocol, error)

    def _forget(self, connection: _Connection) -> None:
        """Count a connection no more; harmless when that was done before."""
        if connection.address is None:
            return
        self._keep(connection)
        self._count[connection.address] -= 1
        if not self._count[connection.address]:
            del self._count[connection.address], self._waiting_by_address[connection.address]
        self._total -= 1
        connection.address = None
