"""Follows a packet through the host's own firewall, as ``nft list`` prints it.

firewalld, ufw, Docker and iptables-nft all keep their rules there. The packet is the first of a
connection, between unknown addresses. A rule with a condition that is not modelled does not match.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from oned.agent.formats.nftables import TABLES

_DEPTH_MAX = 16
"""The kernel's limit for jumps."""

_HOOK = re.compile(r"type filter hook (\w+) .*; policy (\w+);")
_VALUE = r"(!= )?(\{[^}]*\}|\S+)"
_FIELDS = (
    *("iifname", "oifname", "iif", "oif", "meta nfproto", "meta l4proto", "ip protocol"),
    *("ct state", "udp dport", r"ip6? [sd]addr"),
)
_CONDITION = re.compile(rf"({'|'.join(_FIELDS)}) {_VALUE} ")
_WITHOUT_EFFECT = re.compile(r'counter packets \d+ bytes \d+ |comment "[^"]*"|xt match "?comment"?')
_BRIDGED = re.compile(r'xt match "?physdev"? |# PHYSDEV match --physdev-is-bridged ')
_UNROUTED = re.compile(r"fib saddr[ .\w]* (oif|check) missing ")
_VERDICT = re.compile(r"\s*(?:(jump|goto) (\S+)|(accept|drop|reject|return)\b)")


class Packet(NamedTuple):
    """``leaves`` is empty for a packet to the host itself. It is TCP without a ``udp_port``."""

    version: int
    arrives: str
    leaves: str = ""
    udp_port: int = 0


class Table(NamedTuple):
    """``hooks`` has the hook and the policy of each base chain."""

    family: str
    chains: dict[str, list[str]]
    hooks: dict[str, tuple[str, str]]


def foreign_tables(listing: str) -> list[str]:
    """Read ``list tables``: those that see IP packets and are not ours, such as ``ip filter``."""
    found = re.findall(r"^table ((?:inet|ip6?) [\w./-]+)$", listing, re.MULTILINE)
    return [it for it in found if it not in TABLES]


def parse(listing: str) -> dict[str, Table]:
    """Read the output of ``list table``, for any number of tables."""
    tables: dict[str, Table] = {}
    table = Table("", {}, {})
    chain = ""
    for line in listing.splitlines():
        if found := re.match(r"table ((\w+) \S+) \{", line):
            table = tables[found[1]] = Table(found[2], {}, {})
        elif found := re.match(r"\tchain (\S+) \{", line):
            chain = found[1]
            table.chains[chain] = []
        elif not line.startswith("\t\t"):
            chain = chain if not line.strip() else ""
        elif chain and (found := _HOOK.search(line)):
            table.hooks[chain] = (found[1], found[2])
        elif chain:
            table.chains[chain].append(line.strip())
    return tables


def dropping(tables: Mapping[str, Table], packet: Packet, hook: str) -> Iterator[str]:
    """Name the tables that drop the packet at this hook, whatever its addresses are."""
    for name, table in tables.items():
        if table.family in ("inet", "ip6" if packet.version == 6 else "ip"):  # noqa: PLR2004
            walk = _Walk(table, packet)
            for chain, (own, policy) in table.hooks.items():
                passing = {"accept", "return"} if policy == "accept" else {"accept"}
                if own == hook and passing.isdisjoint(walk.verdicts(chain)):
                    yield name
                    break


class _Walk:
    def __init__(self, table: Table, packet: Packet) -> None:
        self._chains, self._known = table.chains, dict[str, set[str]]()
        self._is_bridged = bool(packet.leaves)
        protocol = "udp" if packet.udp_port else "tcp"
        self._facts = {
            **dict.fromkeys(("iifname", "iif"), packet.arrives),
            **dict.fromkeys(("oifname", "oif"), packet.leaves),
            **dict.fromkeys(("meta l4proto", "ip protocol"), protocol),
            "meta nfproto": f"ipv{packet.version}",
            "ct state": "new",
            "udp dport": str(packet.udp_port),
        }
        self._addresses = "ip6 " if packet.version == 6 else "ip "  # noqa: PLR2004

    def verdicts(self, chain: str, depth: int = 0) -> set[str]:
        """Return those that the packet may get; ``return`` if it may come to the chain's end."""
        if chain not in self._known:
            self._known[chain] = self._follow(chain, depth) if depth < _DEPTH_MAX else {"return"}
        return self._known[chain]

    def _follow(self, chain: str, depth: int) -> set[str]:
        found: set[str] = set()
        for rule in self._chains.get(chain, ()):
            is_certain, rest = self._match(_WITHOUT_EFFECT.sub("", rule))
            if not (verdict := _VERDICT.match(rest)):
                continue
            way, target, final = verdict.groups()
            results = self.verdicts(target, depth + 1) if way else {final}
            comes_back = way == "jump" and "return" in results
            found |= results - {"return"} if way == "jump" else results
            if is_certain and not comes_back:
                return found
        return found | {"return"}

    def _match(self, rule: str) -> tuple[bool, str]:
        """Consume the conditions that may hold. Return whether they all must, and the rest."""
        is_certain = True
        while True:
            if found := _CONDITION.match(rule):
                field, negation, values = found.groups()
                if field.endswith("addr") or values.startswith("@"):
                    if field.endswith("addr") and not field.startswith(self._addresses):
                        return False, ""
                    is_certain = False
                elif _is_among(self._facts[field], values) == bool(negation):
                    return False, ""
            # A host has no route to the guests on a bridge.
            elif not (
                self._is_bridged and (found := _BRIDGED.match(rule) or _UNROUTED.match(rule))
            ):
                return is_certain, rule
            rule = rule[found.end() :]


def _is_among(value: str, listed: str) -> bool:
    for item in re.findall(r'[^\s{},"]+', listed):
        if span := re.fullmatch(r"(\d+)-(\d+)", item):
            if value.isdecimal() and int(span[1]) <= int(value) <= int(span[2]):
                return True
        elif fnmatchcase(value, item):
            return True
    return False
