"""Loads rules with ``nft``. A digest in each table tells which rules the kernel has."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import cache

from oned.agent.errors import Failed
from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.formats import nftables
from oned.agent.linux import bridges, programs
from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Lock

_SECONDS = 30
_ALLOW_SUDO = (
    "echo 'oneadmin ALL=(root) NOPASSWD: /usr/sbin/nft -f -' | sudo tee /etc/sudoers.d/oneadmin-nft"
)


class _Nftables:
    def __init__(self) -> None:
        self._loaded: tuple[Ruleset, Mapping[str, int]] | None = None
        self._seen_at = 0.0

    async def load(
        self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock, max_age_seconds: float = 0
    ) -> None:
        if time.monotonic() - self._seen_at >= max_age_seconds or self._loaded != (ruleset, zones):
            self._loaded = None
            await self._replace(ruleset, zones, lock)
            self._loaded, self._seen_at = (ruleset, zones), time.monotonic()

    async def _replace(self, ruleset: Ruleset, zones: Mapping[str, int], lock: Lock) -> None:
        if not ruleset["ports"]:
            await _nft(nftables.REMOVE, lock)
            return
        _require_settings()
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
        return bridges.exists(name)


async def require() -> None:
    await _nft("list tables\n", None)
    _require_settings()


def _require_settings() -> None:
    for name in ("bridge-nf-call-iptables", "bridge-nf-call-ip6tables"):
        _require_setting(name)


def _require_setting(name: str) -> None:
    with suppress(FileNotFoundError), open(f"/proc/sys/net/bridge/{name}") as setting:
        if setting.read().strip() == "1":
            return
    raise Failed(
        "Security groups need br_netfilter. Run on the host:"
        f" sudo modprobe br_netfilter && sudo sysctl net.bridge.{name}=1"
    )


async def _nft(script: str, lock: Lock | None) -> str:
    command = "sudo", "-n", programs.find("nft"), "-f", "-"
    try:
        return await programs.run(*command, text=script, lock=lock, seconds=_SECONDS)
    except programs.ProgramFailed as error:
        advice = f". To allow it, run on the host: {_ALLOW_SUDO}" if "sudo" in str(error) else ""
        raise Failed(f"Cannot load the firewall rules: {error}{advice}") from error


@cache
def facet() -> PacketFilter:
    return _Nftables()
