"""Compares the settings that decide calls with those of the peers."""

from __future__ import annotations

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
        background: Background[str] = Background()
        while self._ldap is not None:  # each login reads the file, so it needs no restart
            if digest := await background.result(self._ldap.value):
                self._digests[LDAP] = digest
            await asyncio.sleep(LDAP_SECONDS)

    def facts(self) -> dict[str, str]:
        return self._digests

    def judge(self, peers: Mapping[str, dict[str, str]]) -> Iterator[Finding]:
        """Name the differences. A setting that only one release knows is none."""
        groups: dict[frozenset[str], list[str]] = {}
        for peer, theirs in sorted(peers.items()):
            if names := {it for it, own in self._digests.items() if theirs.get(it, own) != own}:
                groups.setdefault(frozenset(names), []).append(peer)
        if groups:
            parts = [f"from {listed(who)} in {listed(names)}" for names, who in groups.items()]
            yield SETTINGS.found(f"has settings that differ {'; '.join(parts)}")
