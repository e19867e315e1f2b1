"""Keeps the host's latest rule set, and lets no guest run without its rules."""

from __future__ import annotations

import json
from collections.abc import Sequence
from itertools import count
from typing import TypedDict

from oned.agent import files
from oned.agent.errors import AgentError
from oned.agent.execution import journal
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.facets.packet_filter import PACKET_FILTER
from oned.agent.protocol import Nic, Result, Token
from oned.agent.protocol.rulesets import Enforce, Ruleset
from oned.agent.system import System

_RECHECK_SECONDS = 2
"""Guests that boot together share one check of the kernel, so that updates do not queue up."""
_FIRST_ZONE = 20_000
"""Open vSwitch and others count their conntrack zones from 1."""


class _Record(TypedDict):
    token: Token
    serial: int
    ruleset: Ruleset
    zones: dict[str, int]


async def enforce(system: System, leader: LeaderToken, query: Enforce) -> Result:
    """Store a rule set and load it. If loading fails, the former rules stay in force."""
    async with files.locked(system, _path(system, "lock")) as lock:
        await leader.check()
        old, ruleset = await _read(system), query["ruleset"]
        if old and old["token"] == leader.token and old["serial"] > query["serial"]:
            return {"outcome": "cancelled"}
        if old:
            ruleset = _with_strays(system, ruleset, old["ruleset"])
        zones = _zones(ruleset, old["zones"] if old else _zones_in_use(system, query))
        new = _Record(token=leader.token, serial=query["serial"], ruleset=ruleset, zones=zones)
        if new != old:
            await _write(system, new)
        await system.facet(PACKET_FILTER).load(ruleset, zones, lock)
    return {"outcome": "done"}


async def require(system: System, nics: Sequence[Nic]) -> None:
    """Ensure that the kernel has the rules of these NICs, which the leader sends before an order.

    Raises:
        Failed: they cannot be loaded.
        AgentError: the host has lost them. The leader then sends them and the order again.
    """
    filtered = {nic["tap"] for nic in nics if nic.get("is_filtered")}
    if not filtered and not await system.exists(_path(system, "json")):
        return
    async with files.locked(system, _path(system, "lock")) as lock:
        record = await _read(system)
        ports = record["ruleset"]["ports"] if record else {}
        if missing := filtered - ports.keys():
            raise AgentError(f"Waiting for the firewall rules of {min(missing)}")
        # An unfiltered NIC may get the tap name of a filtered one that was detached.
        reused = ({nic["tap"] for nic in nics} - filtered) & ports.keys()
        for tap in reused:
            del ports[tap]
        if record and (filtered or reused):
            await system.facet(PACKET_FILTER).load(
                record["ruleset"], record["zones"], lock, _RECHECK_SECONDS
            )
            if reused:
                await _write(system, record)


def _with_strays(system: System, new: Ruleset, old: Ruleset) -> Ruleset:
    """Keep the rules of guests that the zone no longer has here, as after fencing or a restore."""
    ports, groups, networks = dict(new["ports"]), dict(new["groups"]), dict(new["networks"])
    for tap, port in old["ports"].items():
        if tap not in ports and system.facet(PACKET_FILTER).has_tap(tap):
            ports[tap] = port
            groups |= {it: old["groups"][it] for it in port["groups"] if it not in groups}
    named = {rule["network"] for rules in groups.values() for rule in rules}
    networks |= {it: old["networks"][it] for it in sorted(named - {"", *networks})}
    return Ruleset(ports=ports, groups=groups, networks=networks)


def _zones_in_use(system: System, query: Enforce) -> dict[str, int]:
    """OpenNebula's guests have their connections in zone 0. In another, replies would be lost."""
    ports = query["ruleset"]["ports"] if query.get("is_imported") else {}
    return {
        it["bridge"]: 0 for tap, it in ports.items() if system.facet(PACKET_FILTER).has_tap(tap)
    }


def _zones(ruleset: Ruleset, old: dict[str, int]) -> dict[str, int]:
    """Tenants may use the same addresses. A bridge keeps its zone, and so its connections."""
    unused = count(_FIRST_ZONE)
    taken = set(old.values())
    return {
        bridge: old[bridge] if bridge in old else next(it for it in unused if it not in taken)
        for bridge in sorted({port["bridge"] for port in ruleset["ports"].values()})
    }


def _path(system: System, suffix: str) -> str:
    return f"{journal.directory(system)}/firewall.{suffix}"


async def _read(system: System) -> _Record | None:
    try:
        record: _Record = json.loads(await system.read(_path(system, "json")) or b"")
    except ValueError:
        return None
    return record


async def _write(system: System, record: _Record) -> None:
    await files.replace(system, _path(system, "json"), json.dumps(record).encode())
