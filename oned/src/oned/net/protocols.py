"""Tells TLS from plain HTTP on one port, by the first byte that a client sends."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

FIRST_BYTE_SECONDS = 10.0
"""How long a new connection may be silent."""

_DRAIN_SECONDS = 1.0
_DRAIN_READS = 64
_HANDSHAKE = b"\x16"
_DEMAND = (
    # XML-RPC clients show the status line, and not the body.
    b"HTTP/1.1 400 This port serves only HTTPS\r\n"
    b"Content-Type: text/plain\r\nContent-Length: 36\r\n"
    b"X-One-Not-Run: 1\r\nConnection: close\r\n\r\nUse a URL that begins with https://\n"
)


async def begins_tls(connection: socket.socket) -> bool:
    """Return True if the client's first byte starts a TLS handshake. The byte stays unread.

    Raises:
        OSError: the client has closed the connection, or stays silent.
    """
    loop = asyncio.get_running_loop()
    is_readable = asyncio.Event()
    descriptor = connection.fileno()
    loop.add_reader(descriptor, is_readable.set)
    try:
        async with asyncio.timeout(FIRST_BYTE_SECONDS):
            await is_readable.wait()
    finally:
        loop.remove_reader(descriptor)
    if not (first := connection.recv(1, socket.MSG_PEEK)):
        raise ConnectionAbortedError
    return first == _HANDSHAKE


async def demand_tls(connection: socket.socket) -> None:
    """Send a plain HTTP client a 400 response that asks for HTTPS, and discard its request."""
    connection.send(_DEMAND)
    connection.shutdown(socket.SHUT_WR)
    # Closing a socket with unread data resets the connection, which would discard the answer.
    with suppress(TimeoutError):
        async with asyncio.timeout(_DRAIN_SECONDS):
            for _ in range(_DRAIN_READS):
                if not await asyncio.get_running_loop().sock_recv(connection, 1 << 16):
                    break


def is_remote(connection: socket.socket) -> bool:
    """Whether the client is on another machine."""
    peer = connection.getpeername()[0]
    return bool(peer != connection.getsockname()[0] and not peer.startswith("127."))
