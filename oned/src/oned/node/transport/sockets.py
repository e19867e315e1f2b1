"""Adapts aiohttp's connections to the peer port: authentication, and freeing memory early."""

import asyncio
import contextlib
from typing import Any

import aiohttp
from aiohttp import web

from oned.base.errors import PeerError
from oned.net import pki, tls
from oned.net.resolver import ServerResolver


def authenticate(
    transport: asyncio.Transport | None,
    certificates: tls.Certificates,
    zone_uuid: str,
    name: str | None = None,
) -> str:
    """Verify the peer's certificate, and return the name in it.

    The connection is registered with ``certificates``, which closes it if its CA is later removed.

    Raises:
        PeerError: the peer is not a server of this zone, or not the server ``name``.
    """
    if transport is None or transport.is_closing():
        raise PeerError("the connection was closed")
    peer = pki.verify(transport.get_extra_info("peercert"), zone_uuid=zone_uuid, name=name)
    certificates.track(transport)
    return peer.name


class PeerConnector(aiohttp.TCPConnector):
    """Connections to one peer. Its certificate is checked before anything is sent.

    The chain alone is not enough: the zone's CA also signs the certificates of the API's port and
    of the other servers.
    """

    def __init__(self, name: str, zone_uuid: str, certificates: tls.Certificates) -> None:
        super().__init__(
            ssl=certificates.client, limit=0, resolver=ServerResolver(), use_dns_cache=False
        )
        self._expected = certificates, zone_uuid, name

    async def connect(self, *request: Any, **options: Any) -> aiohttp.connector.Connection:
        """Open a connection, and return it after verifying the peer's certificate.

        Raises:
            PeerError: the other end is not the expected server of this zone.
        """
        connection = await super().connect(*request, **options)
        try:
            authenticate(connection.transport, *self._expected)
        except PeerError:
            connection.close()
            raise
        return connection


class AcceptedSocket(web.WebSocketResponse):
    """A WebSocket that frees its memory as soon as it is closed.

    With a heartbeat, aiohttp's socket and its connection form a reference cycle that holds 50 KiB
    of TLS buffers. These are few objects, so the garbage collector may not run for days.
    """

    def __init__(self, request: web.Request, **options: Any) -> None:
        super().__init__(**options)
        self._connection = request.protocol

    async def close(self, **options: Any) -> bool:
        """Break aiohttp's reference cycle and close the socket; return False if already closed."""
        with contextlib.suppress(AttributeError):  # private to aiohttp
            self._connection._data_received_cb = None  # noqa: SLF001
        return await super().close(**options)
