"""Finds out whether LDAP and the OpenID Connect provider answer, before a login needs them."""

import asyncio
from collections.abc import Iterator, Mapping
from pathlib import Path

from oned.base.errors import ConfigError
from oned.fitness.impairments import Finding, listed
from oned.fitness.probe import Probe
from oned.fitness.problems import IDENTITY_PROVIDER
from oned.model.accounts.users import LDAP_DRIVER, User
from oned.model.pools import search
from oned.model.pools.paths import BodyPath
from oned.server.probes.files import Background
from oned.transactions.services import TransactionServices
lazy from oned.api.logins.ldap import client
lazy from oned.api.logins.oidc import provider

PAUSE_SECONDS = 15.0
RETRY_SECONDS = 5.0
"""The pause after a failure."""

_DRIVER = BodyPath(User.KIND, "AUTH_DRIVER")


class _ProviderProbe(Probe[None]):
    """Reports a provider that has failed twice in a row."""

    def __init__(self, services: TransactionServices) -> None:
        self._services = services
        self._fault = self._previous = ""

    async def check(self) -> str:
        """Ask the provider. Return a phrase about its fault, or ""."""
        raise NotImplementedError

    async def step(self) -> None:
        """Check the provider once, and keep this result and the previous one for ``judge``."""
        self._previous, self._fault = self._fault, await self.check()

    async def run(self) -> None:
        """Check the provider periodically until cancelled, and sooner after a failure."""
        while True:
            await self.step()
            await asyncio.sleep(RETRY_SECONDS if self._fault else PAUSE_SECONDS)

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding if the last two checks have both failed."""
        if self._fault and self._previous:
            yield IDENTITY_PROVIDER.found(self._fault)


class OpenId(_ProviderProbe):
    """Fetches the provider's description, as the first step of a login does."""

    name = "openid"

    async def check(self) -> str:
        """Contact the provider, and return why it is unavailable; "" if it works or is unused."""
        config = self._services.config
        if not (config.oidc.issuer and config.console.enabled):
            return ""
        client = provider.Provider(config.oidc, self._services.sources)
        try:
            await client.login_url(provider.Challenge("", "", "", ""))
        except provider.Unavailable as error:
            return f"cannot use the OpenID Connect provider: {error}"
        finally:
            client.stop()
        return ""


class Ldap(_ProviderProbe):
    """Asks each directory, if the zone has or creates LDAP users.

    OpenNebula ships an ldap_auth.conf, so the file alone does not show that LDAP is in use.
    """

    name = "ldap"

    def __init__(self, services: TransactionServices) -> None:
        super().__init__(services)
        self._job: Background[list[str]] = Background()
        self._users_version: int | None = None
        self._has_users = False

    async def check(self) -> str:
        """Return a phrase that names the unreachable directories; "" if none, or LDAP is unused."""
        config = self._services.config
        if not (await asyncio.to_thread(config.uses_ldap) and self._is_needed()):
            return ""
        while (silent := await self._job.result(lambda: _ask(config.ldap_file))) is None:
            pass  # Each LDAP server has its own timeout, and a later replica may still answer.
        return f"cannot reach the LDAP directory at {listed(silent)}" if silent else ""

    def _is_needed(self) -> bool:
        """Return True if oned.conf explicitly sets up LDAP, or an enabled user logs in with it.

        The search for such users is cached until their table changes.
        """
        config = self._services.config
        database = self._services.database
        if config.creates_ldap_users or config.ldap_auth_conf is not None:
            return True
        if (version := database.table_version(User.KIND.table)) != self._users_version:
            stored = _DRIVER.written(LDAP_DRIVER)
            users = search.matching(
                database.reader,
                User,
                stored,
                lambda user: user.enabled and user.driver == LDAP_DRIVER,
            )
            self._users_version = version
            self._has_users = any(users)
        return self._has_users


def _ask(path: Path) -> list[str]:
    """Return the addresses of the unreachable directories in an LDAP file; [] if it is invalid."""
    try:
        return client.unreachable(path)
    except ConfigError:
        return []  # An invalid file is the impairment "key".
