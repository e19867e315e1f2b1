"""Tries the clients' path: a call to the API through a floating IP. It carries no login."""

import asyncio
import os
import ssl
from collections.abc import Callable
from contextlib import closing, suppress
from functools import cache
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit

from oned.base.errors import StorageError
from oned.config import Config
from oned.fitness.floating_ip import Attempt
from oned.model.tables.entry import Reader
from oned.model.zones import Zone

CONNECT_SECONDS = 1.0
ANSWER_SECONDS = 5.0
ANSWER_BYTES = 4096

_CALL = (
    b"<methodCall><methodName>system.methodHelp</methodName><params><param><value>"
    b"<string>one.system.version</string></value></param></params></methodCall>"
)
_SIGNS_OF_THE_API = (b"<methodResponse", b"\r\nX-One-")
"""An answer, or the API's own refusal under load."""


class Target(NamedTuple):
    """Where clients may find the API on a machine."""

    port: int
    is_tls: bool
    path: str = "/RPC2"


class ApiCaller:
    """Calls this server's API port, and else the port of the zone's ENDPOINT, which may be a proxy.

    Args:
        tables: returns the zone's tables, or None while they cannot be read.
    """

    def __init__(
        self, config: Config, tables: Callable[[], Reader | None], zone_id: Callable[[], int]
    ) -> None:
        self._config = config
        self._tables = tables
        self._zone_id = zone_id

    def listens(self, ip: str) -> bool:
        """Return True if this server's LISTEN_ADDRESS includes ``ip``."""
        listened = self._config.listen_address
        with suppress(ValueError):
            own, floating = ip_address(listened), ip_address(ip)
            return own == floating or (own.is_unspecified and own.version >= floating.version)
        return False

    async def call(self, ip: str) -> Attempt | None:
        """Call the API through ``ip``. Return None if that shows nothing: see ``call_at``."""
        own = Target(self._config.port, is_tls=False)
        attempt = await call_at(ip, own)
        if attempt and attempt.error and (proxy := self._endpoint()) and proxy != own:
            other = await call_at(ip, proxy)
            return attempt if other and other.error else other
        return attempt

    def _endpoint(self) -> Target | None:
        """Return the port, scheme and path of the zone's ENDPOINT, or None if it has none."""
        with suppress(StorageError, ValueError):
            if (reader := self._tables()) and (zone := Zone.load(reader, self._zone_id())):
                url = urlsplit(zone.template.get("ENDPOINT"))
                if url.scheme in ("http", "https"):
                    is_tls = url.scheme == "https"
                    return Target(url.port or (443 if is_tls else 80), is_tls, url.path or "/")
        return None


async def connect(ip: str, port: int) -> Attempt:
    """Open and close a connection, without a request, which the leader would refuse."""
    try:
        _, writer = await _open(ip, port)
    except OSError as error:
        return Attempt(port, _reason(error))
    writer.close()
    return Attempt(port, has_connected=True)


async def call_at(ip: str, target: Target) -> Attempt | None:
    """Make one call, and return its result.

    Return None if the connection is accepted, but then ends or stays silent, as under overload.
    """
    try:
        reader, writer = await _open(ip, target.port)
    except OSError as error:
        return Attempt(target.port, _reason(error))
    host = f"[{ip}]" if ":" in ip else ip
    head = f"POST {target.path} HTTP/1.0\r\nHost: {host}:{target.port}\r\nContent-Type: text/xml"
    answer = b""
    with closing(writer), suppress(OSError):
        async with asyncio.timeout(ANSWER_SECONDS):
            if target.is_tls:
                await writer.start_tls(_unverified())
            writer.write(f"{head}\r\nContent-Length: {len(_CALL)}\r\n\r\n".encode() + _CALL)
            while len(answer) < ANSWER_BYTES and (data := await reader.read(ANSWER_BYTES)):
                answer += data
    if not answer:
        return None
    is_api = any(sign in answer for sign in _SIGNS_OF_THE_API)
    return Attempt(target.port, "" if is_api else "another program answers", has_connected=True)


async def _open(ip: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect within ``CONNECT_SECONDS``, or raise ``OSError``."""
    async with asyncio.timeout(CONNECT_SECONDS):
        return await asyncio.open_connection(ip, port)


def _reason(error: OSError) -> str:
    """Return why a connection has failed, such as "connection refused"."""
    return os.strerror(error.errno).lower() if error.errno else "connection timed out"


@cache
def _unverified() -> ssl.SSLContext:
    """Return a context that accepts any certificate: clients may know the address by a name."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
