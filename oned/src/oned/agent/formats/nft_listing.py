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
    """A packet to trace: its IP version, and the interfaces on which it arrives and leaves.

    ``leaves`` is empty for a packet to the host itself. Without a ``udp_port``, it is TCP.
    """

    version: int
    arrives: str
    leaves: str = ""
    udp_port: int = 0


class Table(NamedTuple):
    """An nftables table: the rules of each chain, and the hook and policy of each base chain."""

    family: str
    chains: dict[str, list[str]]
    hooks: dict[str, tuple[str, str]]


def foreign_tables(listing: str) -> list[str]:
    """Return the ip, ip6 and inet tables in the output of ``nft list tables``, except the agent's
    own.

    Each is given as its family and name, such as ``ip filter``.
    """
    tables = re.findall(r"^table ((?:inet|ip6?) [\w./-]+)$", listing, re.MULTILINE)
    return [table for table in tables if table not in TABLES]


def parse(listing: str) -> dict[str, Table]:
    """Parse the output of one or more ``list table`` commands into tables by family and name."""
    tables: dict[str, Table] = {}
    table = Table("", {}, {})
    chain = ""
    for line in listing.splitlines():
        if match := re.match(r"table ((\w+) \S+) \{", line):
            table = tables[match[1]] = Table(match[2], {}, {})
        elif match := re.match(r"\tchain (\S+) \{", line):
            chain = match[1]
            table.chains[chain] = []
        elif not line.startswith("\t\t"):
            chain = chain if not line.strip() else ""
        elif chain and (match := _HOOK.search(line)):
            table.hooks[chain] = (match[1], match[2])
        elif chain:
            table.chains[chain].append(line.strip())
    return tables


def dropping(tables: Mapping[str, Table], packet: Packet, hook: str) -> Iterator[str]:
    """Yield the name of each table that drops the packet at ``hook``, whatever its addresses."""
    for name, table in tables.items():
        if table.family in ("inet", "ip6" if packet.version == 6 else "ip"):  # noqa: PLR2004
            walk = _Walk(table, packet)
            for chain, (chain_hook, policy) in table.hooks.items():
                passing = {"accept", "return"} if policy == "accept" else {"accept"}
                if chain_hook == hook and passing.isdisjoint(walk.verdicts(chain)):
                    yield name
                    break


class _Walk:
    """Traces one packet through the chains of one table."""

    def __init__(self, table: Table, packet: Packet) -> None:
        self._chains = table.chains
        self._known = dict[str, set[str]]()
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
        """Return the verdicts that the packet may get in a chain, and cache them.

        They include ``return`` if the packet may reach the chain's end.
        """
        if chain not in self._known:
            self._known[chain] = self._follow(chain, depth) if depth < _DEPTH_MAX else {"return"}
        return self._known[chain]

    def _follow(self, chain: str, depth: int) -> set[str]:
        """Evaluate a chain's rules and jumps in order, and return the packet's possible
        verdicts.
        """
        possible: set[str] = set()
        for rule in self._chains.get(chain, ()):
            is_certain, rest = self._match(_WITHOUT_EFFECT.sub("", rule))
            if not (verdict := _VERDICT.match(rest)):
                continue
            way, target, final = verdict.groups()
            results = self.verdicts(target, depth + 1) if way else {final}
            comes_back = way == "jump" and "return" in results
            possible |= results - {"return"} if way == "jump" else results
            if is_certain and not comes_back:
                return possible
        return possible | {"return"}

    def _match(self, rule: str) -> tuple[bool, str]:
        """Test a rule's leading conditions against the packet.

        Return whether they certainly hold, and the rest of the rule. Conditions on addresses and
        sets are uncertain. Return ``(False, "")`` if a condition cannot hold.
        """
        is_certain = True
        while True:
            if condition := _CONDITION.match(rule):
                field, negation, values = condition.groups()
                if field.endswith("addr") or values.startswith("@"):
                    if field.endswith("addr") and not field.startswith(self._addresses):
                        return False, ""
                    is_certain = False
                elif _is_among(self._facts[field], values) == bool(negation):
                    return False, ""
            # A host has no route to the guests on a bridge.
            elif not (
                self._is_bridged and (condition := _BRIDGED.match(rule) or _UNROUTED.match(rule))
            ):
                return is_certain, rule
            rule = rule[condition.end() :]


def _is_among(value: str, listed: str) -> bool:
    """Return True if ``value`` matches an item, numeric range or wildcard in an nft value list."""
    for item in re.findall(r'[^\s{},"]+', listed):
        if span := re.fullmatch(r"(\d+)-(\d+)", item):
            if value.isdecimal() and int(span[1]) <= int(value) <= int(span[2]):
                return True
        elif fnmatchcase(value, item):
            return True
    return False
