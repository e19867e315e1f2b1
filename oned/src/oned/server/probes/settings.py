"""Compares the settings that affect the results of API calls with those of the other servers."""

import asyncio
from collections.abc import Iterator, Mapping

from oned.config import Config, comparison
from oned.fitness.impairments import SETTINGS, Finding, listed
from oned.fitness.probe import Probe
from oned.server.probes.files import Background, Watched

LDAP = "ldap_auth.conf"
LDAP_SECONDS = 2.0


class Settings(Probe[dict[str, str]]):
    """Shares a digest of each setting by its name, and one of the LDAP file."""

    name = "settings"
    shares = dict[str, str]

    def __init__(self, config: Config) -> None:
        self._digests = comparison.digests(config)
        self._ldap = None
        if config.uses_ldap():
            self._ldap = Watched(config.ldap_file, comparison.ldap_digest)
        else:
            self._digests[LDAP] = ""

    async def run(self) -> None:
        """Keep the digest of ldap_auth.conf current. Return immediately if LDAP is not in use."""
        background: Background[str] = Background()
        while self._ldap is not None:  # each login reads the file, so it needs no restart
            if digest := await background.result(self._ldap.value):
                self._digests[LDAP] = digest
            await asyncio.sleep(LDAP_SECONDS)

    def facts(self) -> dict[str, str]:
        """Return the digest of each setting by its name, to send to the peers."""
        return self._digests

    def judge(self, peers: Mapping[str, dict[str, str]]) -> Iterator[Finding]:
        """Yield a finding that names the settings whose digests differ from a peer's, if any.

        A setting that only one of the two releases has does not count.
        """
        groups: dict[frozenset[str], list[str]] = {}
        for peer, theirs in sorted(peers.items()):
            if names := {
                setting for setting, own in self._digests.items() if theirs.get(setting, own) != own
            }:
                groups.setdefault(frozenset(names), []).append(peer)
        if groups:
            parts = [f"from {listed(who)} in {listed(names)}" for names, who in groups.items()]
            yield SETTINGS.found(f"has settings that differ {'; '.join(parts)}")
