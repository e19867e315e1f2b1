"""Stores and loads the host's security group rules, and lets no guest run without its rules.

The *firewall record* is the file firewall.json, with the leader's latest rule set. One filter
covers all Linux bridges, and each bridge of Open vSwitch has its own. A filter that cannot be
loaded stops only the guests that need it.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import count
from typing import TypedDict

from oned.agent import files
from oned.agent.errors import AgentError, Failed
from oned.agent.execution import journal
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.facets.packet_filter import PACKET_FILTER, PacketFilter
from oned.agent.facets.switch_filter import SWITCH_FILTERS
from oned.agent.protocol import Nic, Result, Token
from oned.agent.protocol.rulesets import Enforce, Port, Ruleset
from oned.agent.system import Lock, System

_RECHECK_SECONDS = 2
"""Guests that boot together share one check of the kernel, so that updates do not queue up."""
_RESTORE_PAUSES = (0, 0.5, 1, 2, 4, 8)
"""Seconds before each attempt to load the flows of a switch that may still be starting."""
_FIRST_ZONE = 20_000
"""Open vSwitch and others count their conntrack zones from 1."""
_LINUX = ""
"""The name of the filter of all Linux bridges. The others have the name of their bridge."""


class _Filters(TypedDict, total=False):
    filters: list[str]
    """The filters that may hold rules. The programs of other filters need not be installed."""


class _Record(_Filters):
    token: Token
    serial: int
    ruleset: Ruleset
    zones: dict[str, int]


async def enforce(system: System, leader: LeaderToken, query: Enforce) -> Result:
    """Store the query's rule set in the record, and load it into the host's filters.

    Taps that the rule set omits keep their old rules while they exist. If this leader has already
    sent a newer rule set, nothing changes, and the outcome is ``cancelled``. A filter that fails to
    load keeps its former rules, and ``Failed`` is raised if a port needs that filter.
    """
    async with files.locked(system, _path(system, "lock")) as lock:
        await leader.check()
        old = await _read(system)
        ruleset = query["ruleset"]
        if old and old["token"] == leader.token and old["serial"] > query["serial"]:
            return {"outcome": "cancelled"}
        if old:
            ruleset = _with_strays(system, ruleset, old["ruleset"])
        zones = _zones(ruleset, old["zones"] if old else _zones_in_use(system, query))
        new = _Record(token=leader.token, serial=query["serial"], ruleset=ruleset, zones=zones)
        needed = set(map(_filter_name, ruleset["ports"].values()))
        default = [] if needed else [_LINUX]
        former = old.get("filters", [_LINUX]) if old else default
        new["filters"] = sorted({*needed, *former})
        if new != old:
            await _write(system, new)
        failures = await _load_all(system, new, new["filters"], lock)
        if (left := sorted({*needed, *failures})) != new["filters"]:
            await _write(system, {**new, "filters": left})
    for name in sorted(needed & failures.keys()):
        raise failures[name]
    return {"outcome": "done"}


async def require(system: System, nics: Sequence[Nic]) -> None:
    """Ensure that the rules of these NICs, which the leader sends before an order, are loaded.

    Old rules for the tap of a NIC that is not filtered are removed.

    Raises:
        Failed: the rules cannot be loaded.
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
        # An unfiltered NIC may get the tap name of a filtered one, or have been one itself.
        reused = ({nic["tap"] for nic in nics} - filtered) & ports.keys()
        needed = {_filter_name(ports[tap]) for tap in filtered}
        tidied = set()
        for tap in sorted(reused):
            if (name := _filter_name(ports.pop(tap))) == _LINUX:
                needed.add(name)
            else:  # Filtering can be turned off again on a host that cannot load flows.
                await system.facet(SWITCH_FILTERS).release(name, tap, lock)
                tidied.add(name)
        if record:
            await _load_all(system, record, tidied - needed, lock)
            for name in sorted(needed):
                await _load(system, record, name, lock, _RECHECK_SECONDS)
            if reused:
                await _write(system, record)


class Restorer:
    """Loads the rules again when Open vSwitch has restarted, because guests are cut off till then.

    If all attempts fail, the ``RuleKeeper``'s next check tries again, and the leader learns why.
    """

    def __init__(self, system: System) -> None:
        self._system = system
        self._starts = set[str]()
        self._task: asyncio.Task[None] | None = None

    def poll(self) -> None:
        """Start to reload the rules in the background if an Open vSwitch bridge has (re)started."""
        if self._task is None or self._task.done():
            seen = self._starts
            self._starts = self._system.facet(SWITCH_FILTERS).starts()
            if self._starts - seen:
                self._task = asyncio.create_task(self._restore())

    async def _restore(self) -> None:
        """Load the stored rules into each Open vSwitch bridge that the record lists.

        Failures are retried a few times, and then ignored.
        """
        for seconds in _RESTORE_PAUSES:
            await asyncio.sleep(seconds)
            with suppress(AgentError, OSError):
                async with files.locked(self._system, _path(self._system, "lock")) as lock:
                    record = await _read(self._system)
                    names = set(record.get("filters", ()) if record else ()) - {_LINUX}
                    if not (record and await _load_all(self._system, record, names, lock)):
                        return


async def _load_all(
    system: System, record: _Record, names: Collection[str], lock: Lock
) -> dict[str, Failed]:
    """Load the named filters, and return the errors of those that failed, by name."""
    failures = {}
    for name in sorted(names):
        try:
            await _load(system, record, name, lock)
        except Failed as error:
            failures[name] = error
    return failures


async def _load(
    system: System, record: _Record, name: str, lock: Lock, max_age_seconds: float = 0
) -> None:
    """Load the filter ``name`` with its part of the record's rule set.

    Unchanged rules that were verified within ``max_age_seconds`` are not checked again.
    """
    ruleset = record["ruleset"]
    ports = {tap: port for tap, port in ruleset["ports"].items() if _filter_name(port) == name}
    groups = {oid: ruleset["groups"][oid] for port in ports.values() for oid in port["groups"]}
    named = {rule["network"] for rules in groups.values() for rule in rules} - {""}
    subset = Ruleset(
        ports=ports, groups=groups, networks={oid: ruleset["networks"][oid] for oid in named}
    )
    if keys := {port["peers"] for port in ports.values() if "peers" in port}:
        subset["peers"] = {key: ruleset["peers"][key] for key in keys}
    await _filter(system, name).load(subset, record["zones"], lock, max_age_seconds)


def _filter_name(port: Port) -> str:
    """Return the name of a port's filter: its Open vSwitch bridge, or else ``_LINUX``."""
    return port["bridge"] if port.get("is_on_switch") else _LINUX


def _filter(system: System, name: str) -> PacketFilter:
    """Return the filter of the Open vSwitch bridge ``name``, or nftables for ``_LINUX``."""
    return system.facet(PACKET_FILTER) if name == _LINUX else system.facet(SWITCH_FILTERS).of(name)


def _with_strays(system: System, new: Ruleset, old: Ruleset) -> Ruleset:
    """Return ``new``, plus the ``old`` rules of taps that it omits but that still exist.

    They belong to guests that the zone no longer places here, as after fencing or a restore.
    """
    ports = dict(new["ports"])
    groups = dict(new["groups"])
    networks = dict(new["networks"])
    for tap, port in old["ports"].items():
        if tap not in ports and _filter(system, _filter_name(port)).has_tap(tap):
            ports[tap] = port
            groups |= {oid: old["groups"][oid] for oid in port["groups"] if oid not in groups}
    named = {rule["network"] for rules in groups.values() for rule in rules}
    networks |= {oid: old["networks"][oid] for oid in sorted(named - {"", *networks})}
    merged = Ruleset(ports=ports, groups=groups, networks=networks)
    if keys := sorted({port["peers"] for port in ports.values() if "peers" in port}):
        known = {**old.get("peers", {}), **new.get("peers", {})}
        merged["peers"] = {key: known[key] for key in keys}
    return merged


def _zones_in_use(system: System, query: Enforce) -> dict[str, int]:
    """Return a map from each bridge with a running guest to conntrack zone 0, after an import from
    OpenNebula.

    Return {} unless ``query["is_imported"]`` is set. Guests that OpenNebula started have their
    connections in zone 0, and would lose replies in any other.
    """
    ports = query["ruleset"]["ports"] if query.get("is_imported") else {}
    return {
        port["bridge"]: 0 for tap, port in ports.items() if system.facet(PACKET_FILTER).has_tap(tap)
    }


def _zones(ruleset: Ruleset, old: dict[str, int]) -> dict[str, int]:
    """Return a conntrack zone for each Linux bridge in a rule set: its old one, or a free one.

    Tenants may use the same addresses. A bridge keeps its zone so that its connections survive.
    """
    unused = count(_FIRST_ZONE)
    taken = set(old.values())
    bridges = {port["bridge"] for port in ruleset["ports"].values() if _filter_name(port) == _LINUX}
    return {
        bridge: old[bridge] if bridge in old else next(zone for zone in unused if zone not in taken)
        for bridge in sorted(bridges)
    }


def _path(system: System, suffix: str) -> str:
    """Return the path of the record (suffix ``json``) or of its lock (``lock``)."""
    return f"{journal.directory(system)}/firewall.{suffix}"


async def _read(system: System) -> _Record | None:
    """Return the stored record, or None if it is missing or damaged."""
    try:
        record: _Record = json.loads(await system.read(_path(system, "json")) or b"")
    except ValueError:
        return None
    return record


async def _write(system: System, record: _Record) -> None:
    """Replace the stored record atomically. The caller holds its lock."""
    await files.replace(system, _path(system, "json"), json.dumps(record).encode())
