"""Decides who may call this server in plain HTTP, and how it calls the other servers.

Plain HTTP is for this machine and for TLS_PROXIES. Below level 9, a server that served it to all in
release 0.7 still does, because servers of that release forward calls in it.

A server that supports level 9 is always called over TLS, and must present its peer certificate.
That does not wait for the zone's level, so no forwarded call is in plain HTTP when the level rises.
"""

from contextlib import suppress
from functools import lru_cache, partial
from ipaddress import ip_address
from urllib.parse import urlsplit

import structlog
from cachetools import TTLCache

from oned.api.forwarding import Route
from oned.api.services import Services
from oned.base.addresses import is_loopback
from oned.base.errors import StorageError
from oned.config import Config
from oned.model.tables.levels import Level
from oned.model.zones import with_scheme
from oned.net import pki, protocols
from oned.net.api_certificates import ApiCertificates
from oned.raft.types import Member

LOGGED_SECONDS = 600.0
"""How long a client that uses plain HTTP is not logged again."""

LOGGED_MAX = 64
"""The most clients that are logged in that time."""

_log = structlog.get_logger()


def may_be_proxy(member: Member, config: Config) -> bool:
    """Whether a member's endpoint may lead to a proxy that ends TLS, and not to its API port.

    ``config`` is this server's oned.conf, which the other servers' resembles.
    """
    url = urlsplit(member.endpoint)
    return url.scheme == "https" and (
        url.port != config.port
        or url.hostname != urlsplit(f"//{member.peer_endpoint}").hostname
        or is_loopback(config.listen_address)
    )


class TransportRules:
    """Applies the rules above, with the zone's present level and members."""

    def __init__(self, services: Services, certificates: ApiCertificates | None) -> None:
        self._services = services
        self._config = services.config
        self._certificates = certificates
        self._is_at_level = False
        self._logged: TTLCache[tuple[str, bool], None] = TTLCache(
            LOGGED_MAX, LOGGED_SECONDS, services.sources.now
        )
        self._route_to = lru_cache(maxsize=16)(self._build_route)

    @property
    def has_certificate(self) -> bool:
        """Whether the port can serve HTTPS."""
        return self._certificates is not None and self._certificates.exist

    def is_open_to_all(self) -> bool:
        """Whether every machine may still use plain HTTP. Not before this server has a zone."""
        members = self._services.database.configuration().members
        has_zone = self._config.federation.solo or bool(members)
        return self._config.keeps_plain_http and has_zone and not self._has_level()

    def refusal(self, address: str) -> protocols.Refusal | None:
        """Return the answer to plain HTTP from another machine, or None if it is served.

        Unless the client is in TLS_PROXIES, it is logged, at a bounded rate.
        """
        client = ip_address(address)
        if any(client in network for network in self._config.tls_proxies):
            return None
        is_served = self.is_open_to_all()
        if (address, is_served) not in self._logged and len(self._logged) < LOGGED_MAX:
            self._logged[address, is_served] = None
            outcome = "will be refused at level 9" if is_served else "is refused"
            _log.warning(f"plain HTTP from another machine {outcome}", address=address)
        if is_served:
            return None
        return protocols.USE_HTTPS if self.has_certificate else protocols.NO_CERTIFICATE

    def route(self, endpoint: str) -> Route | None:
        """Return how to call the server at ``endpoint``; None if it runs release 0.7."""
        if self._certificates is None or self._certificates.peer is None:
            return None
        database = self._services.database
        place = endpoint.partition("://")[2]  # its scheme may have changed since the call began
        members = database.configuration().members
        member = next((it for it in members if it.endpoint.partition("://")[2] == place), None)
        if self._has_level() or (
            member and member.name not in database.lagging(Level.SAFE_DEFAULTS)
        ):
            return self._route_to(endpoint, member)
        return None

    def _build_route(self, endpoint: str, member: Member | None) -> Route:
        """Return the route to a ``member``. Without one, any server of the zone is accepted."""
        certificates = self._certificates
        assert certificates is not None
        assert certificates.peer is not None
        return Route(
            with_scheme(endpoint, "https"),
            certificates.peer.client,
            partial(
                pki.verify, zone_uuid=certificates.zone_uuid, name=member.name if member else None
            ),
            may_be_proxy=member is not None and may_be_proxy(member, self._config),
        )

    def _has_level(self) -> bool:
        """Whether the zone is known to have reached level 9."""
        if not self._is_at_level:
            with suppress(StorageError):  # the store has reported it
                self._is_at_level = self._services.level >= Level.SAFE_DEFAULTS
        return self._is_at_level
