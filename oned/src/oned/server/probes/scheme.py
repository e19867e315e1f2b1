"""Changes a server's registered endpoint to https once plain HTTP would be refused there.

Each server reports the scheme that it wants, and the leader stores it. Only servers of release 0.7
ask for http.
"""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from urllib.parse import urlsplit

import structlog

from oned.api.transport_rules import TransportRules
from oned.base.addresses import is_loopback
from oned.base.background import until_tick
from oned.base.errors import OnedError
from oned.config import Config
from oned.fitness.conditions import is_refused
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model.calls.failures import Failure
from oned.model.zones import Zone
from oned.resources.zone.zones import set_schemes
from oned.transactions.changes import Changes

INTERVAL_SECONDS = 1.0

_log = structlog.get_logger()


def wanted(endpoint: str, config: Config) -> str:
    """Return "https" for the endpoint of a server that refuses plain HTTP, or "" to leave it.

    An endpoint on loopback stays. So does one with another port, if there are TLS_PROXIES.
    """
    url = urlsplit(endpoint)
    is_proxy = bool(config.tls_proxies) and url.port != config.port
    return "" if not url.hostname or is_loopback(url.hostname) or is_proxy else "https"


class Scheme(Probe[str]):
    """Shares the scheme that this server wants. The leader stores it as soon as it hears it."""

    name = "scheme"
    shares = str
    is_prompt = True

    def __init__(
        self, server: str, config: Config, changes: Changes, transport: TransportRules
    ) -> None:
        self._transport = transport
        self._server = server
        self._config = config
        self._changes = changes
        self._database = changes.services.database
        self._heard: dict[str, str] = {}
        self._is_due = asyncio.Event()
        self._is_solo_due = config.federation.solo

    def facts(self) -> str:
        """Return the scheme that this server's endpoint should have, or "" to leave it."""
        return wanted(self._endpoint(), self._config) if self._demands_https() else ""

    def hear(self, peer: str, facts: str) -> None:
        """Record the scheme that a peer wants, and wake ``run`` if it has changed."""
        if self._heard.get(peer) != facts:
            self._heard[peer] = facts
            self._is_due.set()

    def judge(self, peers: Mapping[str, str]) -> Iterable[Finding]:
        """Replace the recorded schemes with the current peers'. Never return a finding."""
        self._heard = dict(peers)  # forget a peer that is gone: it may return with other settings
        return ()

    async def run(self) -> None:
        """While this server leads, store the wanted schemes each second and after each change."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(until_tick(INTERVAL_SECONDS)):
                    await self._is_due.wait()
            self._is_due.clear()
            if self._database.leads():
                await self._store({**self._heard, self._server: self.facts()})

    def _demands_https(self) -> bool:
        """Whether other machines can and must use HTTPS here."""
        return self._transport.has_certificate and not self._transport.is_open_to_all()

    def _is_solo_outdated(self) -> bool:
        """Whether this is a solo server that refuses its zone's ENDPOINT. It looks only once."""
        services = self._changes.services
        if self._is_solo_due and self._demands_https() and not services.is_closed:
            zone = Zone.load(self._database.reader, services.zone_id)
            own = f"https://localhost:{self._config.port}"
            self._is_solo_due = bool(zone and is_refused(zone.template.get("ENDPOINT"), [own]))
            return self._is_solo_due
        return False

    def _endpoint(self) -> str:
        """Return this server's registered endpoint, or "" if it is no member."""
        member = self._database.configuration().named(self._server)
        return "" if member is None else member.endpoint

    async def _store(self, schemes: Mapping[str, str]) -> None:
        """Update the registered endpoints whose scheme differs from the one in ``schemes``.

        ``schemes`` maps server names to "http", "https", or "" for no change. A solo server,
        which is no member, updates only the zone's ENDPOINT, once. A failure is only logged.
        """
        wrong = {
            member.name: schemes[member.name]
            for member in self._database.configuration().members
            if schemes.get(member.name) in {"http", "https"} - {urlsplit(member.endpoint).scheme}
        }
        if not wrong and not self._is_solo_outdated():
            return
        try:
            await self._changes.decide(set_schemes, wrong)
        except (OnedError, Failure) as error:  # another change of members may be in progress
            _log.info("endpoints are not updated yet", error=str(error))
        else:
            self._is_solo_due = False
            _log.info("endpoints are updated", schemes=wrong)
