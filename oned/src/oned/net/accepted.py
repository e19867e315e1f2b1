"""Lists the clients' connections to the floating IP, so that the next leader can end them.

A connection is *unreported* from its handshake until the peers have been told of it. Nobody else
can end it then, so it inherits two options from its listening socket:

- It delays its first acknowledgement. If the machine dies, the client sends its request again, and
  the next holder of the address resets the connection. Linux acknowledges more than one full
  segment at once, so the client of such a request is not protected.
- It sends keepalives, which the kernel does even for a frozen process. The client acknowledges one
  to the next holder, with the same result. If nobody holds the address, the kernel gives up, and
  resets the connection itself.
"""

import asyncio
import socket
import struct
from collections import deque
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, NewType

Ends = NewType("Ends", bytes)
"""Identifies a connection: the server's IP address, the client's, and their ports in that order."""

PORTS = struct.Struct("!HH")

LINGER_SECONDS = 1.0
"""How long a closed connection stays listed, because its last answer may still be on its way."""

_SENDING_SECONDS = 0.002
"""Lets the event loop send a report, before the connections in it get their usual options."""

_UNREPORTED = {
    socket.TCP_KEEPIDLE: 2,
    socket.TCP_KEEPINTVL: 1,
    socket.TCP_KEEPCNT: 4,
    socket.TCP_QUICKACK: 0,
}
_MAPPED = bytes(10) + b"\xff\xff"


def pack_ends(server: tuple[Any, ...], client: tuple[Any, ...]) -> Ends:
    """Return the ends of a connection between two socket addresses."""
    return Ends(_pack_ip(server[0]) + _pack_ip(client[0]) + PORTS.pack(server[1], client[1]))


def split_ends(ends: Ends) -> tuple[bytes, bytes]:
    """Return the packed IP addresses of the server and of the client."""
    size = (len(ends) - PORTS.size) // 2
    return ends[:size], ends[size : 2 * size]


def _pack_ip(text: str) -> bytes:
    """Pack an IP address. One that is IPv4-mapped becomes IPv4, as it is on the wire."""
    if ":" not in text:
        return socket.inet_pton(socket.AF_INET, text)
    return socket.inet_pton(socket.AF_INET6, text.partition("%")[0]).removeprefix(_MAPPED)


class AcceptedConnections:
    """The connections that a server's public ports have accepted. It is inactive until ``track``.

    Attributes:
        listed: each connection, with a function that says whether a request waits for its answer.
    """

    def __init__(self) -> None:
        self.listed: dict[Ends, Callable[[], bool]] = {}
        self._addresses: Collection[bytes] = ()
        self._report: Callable[[list[Ends]], None] | None = None
        self._usual: dict[int, int] = {}
        self._unreported: list[tuple[Ends, socket.socket]] = []
        self._closed: deque[tuple[float, Ends]] = deque()

    def track(self, addresses: Collection[bytes], report: Callable[[list[Ends]], None]) -> None:
        """List the connections to these packed IP addresses. Call this before any port is opened.

        Without ``addresses``, all connections from other machines are listed. ``report`` gets each
        batch of new ones.
        """
        self._addresses = addresses
        self._report = report

    def prepare(self, listening: socket.socket) -> None:
        """Give a socket that already listens the options of unreported connections."""
        # Lets a former leader send its last answers and its keepalives from the floating IP, which
        # it no longer has. Only IPv4 checks that. It needs CAP_NET_ADMIN or CAP_NET_RAW.
        with suppress(OSError):
            listening.setsockopt(socket.IPPROTO_IP, socket.IP_TRANSPARENT, 1)
        if self._report is None:
            return
        with suppress(OSError):
            self._usual = {
                option: listening.getsockopt(socket.IPPROTO_TCP, option) for option in _UNREPORTED
            }
            _set_options(listening, _UNREPORTED)
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    def add(
        self,
        accepted: socket.socket,
        client: tuple[Any, ...],
        is_answering: Callable[[], bool] = lambda: False,
    ) -> Ends | None:
        """List a new connection and return its ends, or None if it is not tracked.

        Call ``report`` before reading from it.
        """
        if self._report is None:
            return None
        ends = pack_ends(accepted.getsockname(), client)
        own, other = split_ends(ends)
        if not (own in self._addresses if self._addresses else own != other):
            _set_options(accepted, self._usual)
            return None
        self.listed[ends] = is_answering
        self._unreported.append((ends, accepted))
        return ends

    def report(self) -> None:
        """Report the connections added since the last call, and then restore their options."""
        if self._report is None or not self._unreported:
            return
        batch, self._unreported = self._unreported, []
        self._report([ends for ends, _ in batch])
        asyncio.get_running_loop().call_later(_SENDING_SECONDS, self._restore, batch)

    def _restore(self, batch: list[tuple[Ends, socket.socket]]) -> None:
        """Give connections their usual options, which also sends a delayed acknowledgement."""
        for _, accepted in batch:
            _set_options(accepted, self._usual)

    def remove(self, ends: Ends | None) -> None:
        """Record that a connection has closed. ``ends`` is what ``add`` returned."""
        if ends is not None and ends in self.listed:
            del self.listed[ends]
            self._closed.append((asyncio.get_running_loop().time(), ends))

    @property
    def is_empty(self) -> bool:
        """Whether no connection is open, and ``take_closed`` has returned all closed ones."""
        return not (self.listed or self._closed)

    def take_closed(self, now: float) -> list[Ends]:
        """Return and forget the connections that closed ``LINGER_SECONDS`` or more before ``now``.

        Those that their client has opened again from the same port are left out.
        """
        closed = []
        while self._closed and self._closed[0][0] <= now - LINGER_SECONDS:
            closed.append(self._closed.popleft()[1])
        return [ends for ends in closed if ends not in self.listed]


def _set_options(connection: socket.socket, options: dict[int, int]) -> None:
    """Set TCP options, unless the socket has been closed."""
    with suppress(OSError, ValueError):  # uvloop's socket raises the latter
        for option, value in options.items():
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
