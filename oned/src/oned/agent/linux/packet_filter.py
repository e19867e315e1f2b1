"""Enforces security groups on Linux bridges, by loading rules with ``nft``.

Each of OneZone's tables stores a digest of the loaded rules, so that unchanged rules are not loaded
again.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import cache

from oned.agent.errors import Failed
from oned.agent.facets.health import Firewall
from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.findings import firewalls
from oned.agent.formats import nft_listing, nftables
from oned.agent.linux import bridges, programs
from oned.agent.protocol.requirements import SUDO_NFT
from oned.agent.protocol.rulesets import Ruleset, refusal
from oned.agent.system import Lock

_SECONDS = 30
_SETTINGS = {4: "bridge-nf-call-iptables", 6: "bridge-nf-call-ip6tables"}


class _Nftables:
    def __init__(self) -> None:
        self._loaded: tuple[Ruleset, Mapping[str, int]] | None = None
        self._seen_at = 0.0

    async def load(
        self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock, max_age_seconds: float = 0
    ) -> None:
        """Replace OneZone's nftables rules atomically with ``ruleset``, unless that is loaded
        already.

        The rules also apply to taps that are created later. ``zones`` has the conntrack zone of
        each Linux bridge. If the same rules were seen loaded less than ``max_age_seconds`` ago, the
        kernel is not asked again.
        """
        if time.monotonic() - self._seen_at >= max_age_seconds or self._loaded != (ruleset, zones):
            self._loaded = None
            await self._replace(ruleset, zones, lock)
            self._loaded = (ruleset, zones)
            self._seen_at = time.monotonic()

    async def _replace(self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock) -> None:
        """Load ``ruleset`` into the kernel, unless the stored digest shows that it is loaded
        already.

        If the rule set has no ports to filter, delete OneZone's tables instead. Otherwise raise
        ``Failed`` unless br_netfilter is enabled.
        """
        if not ruleset["ports"]:
            await _nft(nftables.REMOVE, lock)
            return
        await _require_settings(lock)
        script = nftables.render(ruleset, zones)
        digest = hashlib.sha256(script.encode()).hexdigest()
        with suppress(Failed):  # There are no tables yet.
            query = "".join(f"list chain {table} digest\n" for table in nftables.TABLES)
            if (await _nft(query, lock)).count(digest) == len(nftables.TABLES):
                return
        for table in nftables.TABLES:
            script += (
                f'add chain {table} digest\nadd rule {table} digest return comment "{digest}"\n'
            )
        await _nft(script, lock)

    def has_tap(self, name: str) -> bool:
        """Return True if a tap device of this name exists on the host."""
        return bridges.exists(name)


async def require() -> str | None:
    """Raise ``Failed`` unless br_netfilter is enabled, and nft would load each kind of rule.

    Returns why the rules were not tried, if sudo lets the agent load rules but not check them.
    """
    await _nft("list tables\n", None)
    await _require_settings(None)
    command = "sudo", "-n", programs.find("nft"), "-c", "-f", "-"
    try:
        await programs.run(*command, text=nftables.trial(nftables.sample()), seconds=_SECONDS)
    except programs.ProgramFailed as error:
        if re.match("sudo:|Sorry", str(error)) and "Error:" not in str(error):
            return (
                f"the firewall rules, because sudo refuses nft -c. Run on the host: {SUDO_NFT.fix}"
            )
        raise Failed(refusal(str(error))) from error
    return None


async def firewall() -> Firewall:
    """Return the tables that are not ours, and the IP versions that br_netfilter passes to them."""
    return Firewall(await _foreign_tables(None), _bridged_versions())


async def _require_settings(lock: Lock | None) -> None:
    """Raise ``Failed``, with the fix, unless br_netfilter is enabled for IPv4 and IPv6."""
    if len(_bridged_versions()) < len(_SETTINGS):
        tables = await _foreign_tables(lock)
        raise Failed(firewalls.without_br_netfilter(tables, bridges.existing()))


def _bridged_versions() -> frozenset[int]:
    """Return the IP versions (4, 6) whose bridged packets br_netfilter passes to the firewall."""
    versions = set()
    for version, name in _SETTINGS.items():
        with suppress(FileNotFoundError), open(f"/proc/sys/net/bridge/{name}") as setting:
            if setting.read().strip() == "1":
                versions.add(version)
    return frozenset(versions)


async def _foreign_tables(lock: Lock | None) -> dict[str, nft_listing.Table]:
    """Return the nftables tables that are not OneZone's, parsed, by name."""
    names = nft_listing.foreign_tables(await _nft("list tables\n", lock))
    script = "".join(f"list table {it}\n" for it in names)
    return nft_listing.parse(await _nft(script, lock)) if names else {}


async def _nft(script: str, lock: Lock | None) -> str:
    """Run an nft script with sudo, and return its output or raise ``Failed``."""
    command = "sudo", "-n", programs.find("nft"), "-f", "-"
    try:
        return await programs.run(*command, text=script, lock=lock, seconds=_SECONDS)
    except programs.ProgramFailed as error:
        advice = f". To allow it, run on the host: {SUDO_NFT.fix}" if "sudo" in str(error) else ""
        raise Failed(f"Cannot load the firewall rules: {error}{advice}") from error


@cache
def facet() -> PacketFilter:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Nftables()
