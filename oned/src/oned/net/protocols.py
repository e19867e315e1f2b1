"""Tells TLS from plain HTTP on one port, by the first byte that a client sends."""

import asyncio
import re
import socket
from contextlib import suppress

FIRST_BYTE_SECONDS = 10.0
"""How long a new connection may be silent."""

_DRAIN_SECONDS = 1.0
_DRAIN_READS = 64
_HANDSHAKE = b"\x16"
_HEAD_BYTES = 8192
_ADVICE = (
    b"Use a URL that begins with https://\n"
    b"To set up the CLI, run: onezone connect ADDRESS --fingerprint SHA256\n"
)
_DEMAND = (
    # XML-RPC clients show the status line, and not the body.
    b"HTTP/1.1 400 This port serves only HTTPS\r\n"
    b"Content-Type: text/plain\r\nContent-Length: %d\r\n"
    b"X-One-Not-Run: 1\r\nConnection: close\r\n\r\n%b"
) % (len(_ADVICE), _ADVICE)
_REDIRECT = (
    b"HTTP/1.1 307 This port serves only HTTPS\r\nLocation: https://%b%b\r\nContent-Length: 0\r\n"
    b"X-One-Not-Run: 1\r\nConnection: close\r\n\r\n"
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


def _refusal(head: bytes) -> bytes:
    """Return the response to a plain request that begins with ``head``.

    Only a browser that opens a page is redirected. A program that followed a redirect would keep
    sending its password in clear text first, and behind a proxy the redirect would loop.
    """
    page = re.match(rb"GET (/[!-~]*) HTTP/1\.[01]\r\n", head)
    host = re.search(rb"(?im)^Host: *([][a-z0-9_.:-]+)\r$", head)
    is_browser = re.search(rb"(?im)^Accept: *text/html", head)
    is_relayed = re.search(rb"(?im)^(Authorization|Forwarded|Via|X-Forwarded-[a-z]+):", head)
    if page and host and is_browser and not is_relayed and b":" in host[1].rpartition(b"]")[2]:
        return _REDIRECT % (host[1], page[1])
    return _DEMAND


async def demand_tls(connection: socket.socket) -> None:
    """Send a plain HTTP client a response that asks for HTTPS, and discard its request.

    Call this after ``begins_tls``, which has waited for the request's first bytes.
    """
    connection.send(_refusal(connection.recv(_HEAD_BYTES)))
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
