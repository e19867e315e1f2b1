"""Tells TLS from plain HTTP on one port, by the first byte that a client sends."""

import asyncio
import re
import socket
from contextlib import suppress
from typing import NamedTuple

FIRST_BYTE_SECONDS = 10.0
"""How long a new connection may be silent."""

_DRAIN_SECONDS = 1.0
_DRAIN_READS = 64
_HANDSHAKE = b"\x16"
_HEAD_BYTES = 8192
_REDIRECT = (
    b"HTTP/1.1 307 This port serves only HTTPS\r\nLocation: https://%b%b\r\nContent-Length: 0\r\n"
    b"X-One-Not-Run: 1\r\nConnection: close\r\n\r\n"
)


class Refusal(NamedTuple):
    """The answer to a plain request. XML-RPC clients show its ``reason``, and not its ``text``."""

    status: int
    reason: str
    text: str

    def encode(self) -> bytes:
        """Return the whole response, which ends the connection."""
        return (
            f"HTTP/1.1 {self.status} {self.reason}\r\nContent-Type: text/plain\r\n"
            f"Content-Length: {len(self.text)}\r\nX-One-Not-Run: 1\r\nConnection: close\r\n\r\n"
            f"{self.text}"
        ).encode()


USE_HTTPS = Refusal(
    400,
    "This port serves only HTTPS to other machines: use https:// and trust the zone's CA",
    "Use a URL that begins with https://\n"
    "To get the zone's CA and the settings for each client, run:\n"
    "  onezone connect ADDRESS --fingerprint SHA256\n"
    "A proxy that ends TLS must be in TLS_PROXIES of oned.conf, or in spec.tls.proxies.\n",
)
NO_CERTIFICATE = Refusal(
    403,
    "Other machines need HTTPS, and this server has no certificate: run 'oned setup' on it",
    "Run 'oned setup' on the server, and then use a URL that begins with https://\n",
)


def peek(connection: socket.socket) -> bool | None:
    """Return whether the first byte starts a TLS handshake, or None if it has not arrived.

    The byte stays unread. The socket must not block.

    Raises:
        OSError: the client has closed the connection.
    """
    try:
        first = connection.recv(1, socket.MSG_PEEK)
    except BlockingIOError:
        return None
    if not first:
        raise ConnectionAbortedError
    return first == _HANDSHAKE


async def begins_tls(connection: socket.socket) -> bool:
    """Return True if the client's first byte starts a TLS handshake. The byte stays unread.

    Raises:
        OSError: the client has closed the connection, or stays silent.
    """
    if (is_tls := peek(connection)) is not None:
        return is_tls
    loop = asyncio.get_running_loop()
    is_readable = asyncio.Event()
    descriptor = connection.fileno()
    loop.add_reader(descriptor, is_readable.set)
    try:
        async with asyncio.timeout(FIRST_BYTE_SECONDS):
            await is_readable.wait()
    finally:
        loop.remove_reader(descriptor)
    return bool(peek(connection))


def _response(head: bytes, refusal: Refusal) -> bytes:
    """Return the response to a plain request that begins with ``head``.

    Only a browser that opens a page is redirected. A program that followed a redirect would keep
    sending its password in clear text first, and behind a proxy the redirect would loop.
    """
    page = re.match(rb"GET (/[!-~]*) HTTP/1\.[01]\r\n", head)
    host = re.search(rb"(?im)^Host: *([][a-z0-9_.:-]+)\r$", head)
    is_browser = re.search(rb"(?im)^Accept: *text/html", head)
    is_relayed = re.search(rb"(?im)^(Authorization|Forwarded|Via|X-Forwarded-[a-z]+):", head)
    is_direct = is_browser and not is_relayed and refusal is USE_HTTPS
    if page and host and is_direct and b":" in host[1].rpartition(b"]")[2]:
        return _REDIRECT % (host[1], page[1])
    return refusal.encode()


async def refuse(connection: socket.socket, refusal: Refusal) -> None:
    """Send a plain HTTP client the ``refusal``, and discard its request.

    Call this after ``begins_tls``, which has waited for the request's first bytes.
    """
    connection.send(_response(connection.recv(_HEAD_BYTES), refusal))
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
