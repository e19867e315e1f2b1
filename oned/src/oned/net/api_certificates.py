"""Chooses the API port's certificate for each handshake, and verifies another server's.

Clients get the certificate of API_TLS. A server that asks for ``MEMBER_NAME`` gets the *peer
certificate*, which the zone's CA has issued, and which names the member. So calls between servers
do not depend on what an administrator has put into API_TLS. While a member has no API certificate,
clients get its peer certificate too. The zone's public certificate outranks both for its names.
"""

import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any

from oned.config import Config
from oned.net import tls

MEMBER_NAME = "member.onezone.invalid"
"""The TLS server name (SNI) that asks for the peer certificate. No public CA certifies it."""


class ApiCertificates:
    """The certificates of the API port, kept current with their files.

    Args:
        config: oned.conf.
        peer: this member's peer certificate; None on a solo server.
        zone_uuid: the zone that it names.

    Attributes:
        own: the certificate of API_TLS, which may not be there yet.
        server: the context for accepting connections.
        public: returns the public certificate's context for a server name, if it is to be used.

    Raises:
        PeerError: see ``load_own``.
    """

    def __init__(
        self, config: Config, peer: tls.Certificates | None = None, zone_uuid: str = ""
    ) -> None:
        self.own = load_own(config)
        self.peer = peer
        self.zone_uuid = zone_uuid
        self.public: Callable[[str], ssl.SSLContext | None] = lambda _name: None
        self.server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server.minimum_version = ssl.TLSVersion.TLSv1_2
        # Clients that connect for each call, such as pyone, resume no session, but pay for tickets.
        self.server.num_tickets = 0
        self.server.options |= ssl.OP_NO_TICKET
        self.server.sni_callback = self._present

    def choose(self, name: str | None) -> tls.Certificates:
        """Return the certificate for a client that asks for the server ``name``, or for none."""
        if self.peer is not None and (name == MEMBER_NAME or not self.own.is_loaded):
            return self.peer
        return self.own

    @property
    def exist(self) -> bool:
        """Whether there is any certificate, without which every handshake fails."""
        return self.choose(None).is_loaded

    def start(self) -> None:
        """Start watching the files. The peer port watches those of the peer certificate."""
        self.own.start()

    async def stop(self) -> None:
        """Stop watching. Safe to call without ``start``."""
        await self.own.stop()

    def _present(
        self, connection: ssl.SSLObject | ssl.SSLSocket, name: str | None, _context: object
    ) -> None:
        """Give a connection its certificate. All other TLS settings stay those of ``server``."""
        public = self.public(name) if name and name != MEMBER_NAME else None
        connection.context = public or self.choose(name).server.current


def load_own(config: Config) -> tls.Certificates:
    """Load the certificate of API_TLS, or leave it unloaded if the server can start without it.

    It can if oned.conf does not name the file. A member also can if the file is missing in its
    usual place, where the zone's CA will put one.

    Raises:
        PeerError: a file that oned.conf names is missing, has expired or does not match the others.
    """
    files = config.api_tls
    is_awaited = (
        not config.federation.solo
        and files.certificate.parent == config.path.absolute().with_name("tls")
        and not files.certificate.exists()
    )
    return tls.Certificates(
        "api",
        tuple(filter(None, (files.certificate, files.key, files.authority))),
        lambda: tls.load_api(files.certificate, files.key, files.authority),
        is_optional=is_awaited or not config.names_api_certificate,
    )


class _MemberContext(ssl.SSLContext):
    """Asks for the peer certificate, whatever host its user names."""

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        """Start TLS on a socket, with ``MEMBER_NAME`` as the server's name."""
        options["server_hostname"] = MEMBER_NAME
        return super().wrap_socket(*arguments, **options)


def member_context(authority: Path) -> ssl.SSLContext:
    """Return a context for blocking clients that accepts any server of a zone, at any address.

    It trusts only the zone's CAs in the file ``authority``.

    Raises:
        OSError: the file cannot be read, or has no certificate.
    """
    context = _MemberContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # only the zone's servers have a certificate of its CA
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(authority)
    return context
