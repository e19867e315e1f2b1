"""The rule set that each host should have, and how much of it the host has confirmed.

A group's generation is a digest of its rules and of the address ranges that they name. A change of
either therefore writes one row, however many VMs have the group.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from ipaddress import ip_address
from typing import NamedTuple

from oned.agent.rulesets import Port, Rule, Ruleset
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.resources.networks.model import Network
from oned.resources.secgroups import rules
from oned.resources.secgroups.model import (
    ERROR,
    ERRORS,
    GENERATIONS,
    MEMBERS,
    OUTDATED,
    PORTS,
    UPDATED,
    Generation,
    LoadError,
    Ports,
    SecurityGroup,
)

IP_KEYS = ("IP", "IP6", "IP6_GLOBAL", "IP6_ULA", "IP6_LINK")

_HOSTS = rows.search(
    PORTS.name,
    "SELECT DISTINCT host_id FROM firewall_ports UNION SELECT host_id FROM firewall_generations"
    " UNION SELECT host_id FROM firewall_errors ORDER BY 1",
)
_PLACED_MEMBERS = rows.search(
    PORTS.name,
    "SELECT vm, host_id, is_confirmed FROM secgroup_vms JOIN firewall_ports USING (vm)"
    " WHERE group_id = ? AND instr(body, ?)",
)


class Wanted(NamedTuple):
    """A host's rule set, with the generation of each group and the rows that await it."""

    ruleset: Ruleset
    generations: dict[int, str]
    unconfirmed: list[Ports]


class _Compiled(NamedTuple):
    rules: list[Rule]
    networks: dict[str, list[list[str]]]

    @property
    def generation(self) -> str:
        return hashlib.sha256(json.dumps(self).encode()).hexdigest()[:32]


def hosts(reader: Reader) -> list[int]:
    """Return the hosts that have rules, or should have some."""
    return [int(oid or 0) for (oid,) in reader.rows(*_HOSTS())]


def wanted(call: Call, host_id: int) -> Wanted:
    found = PORTS.find(call.reader, host_id=host_id)
    ports = {tap: port for row in found for tap, port in ports_of(row).items()}
    groups = {oid: _compile(call, oid) for oid in _group_ids(ports.values())}
    ruleset = Ruleset(
        ports=ports,
        groups={str(oid): it.rules for oid, it in groups.items()},
        networks={oid: ranges for it in groups.values() for oid, ranges in it.networks.items()},
    )
    generations = {oid: it.generation for oid, it in groups.items()}
    return Wanted(ruleset, generations, [row for row in found if not row.is_confirmed])


def ports_of(row: Ports) -> dict[str, Port]:
    ports: dict[str, Port] = json.loads(row.body)
    return ports


def _group_ids(ports: Iterable[Port]) -> list[int]:
    return sorted({int(oid) for port in ports for oid in port["groups"]})


def _compile(call: Call, oid: int) -> _Compiled:
    template = call.view(SecurityGroup, oid).template
    networks = {str(it): _address_ranges(call, it) for it in sorted(rules.network_ids(template))}
    return _Compiled(rules.read_all(template), networks)


def _address_ranges(call: Call, network_id: int) -> list[list[str]]:
    """A network that was deleted has none, so its rules allow nothing."""
    network, found = Network.load(call.reader, network_id), []
    for each in network.ranges if network else ():
        first, last = each.address(0), each.address(each.capacity - 1)
        found += [[first[key], last[key]] for key in IP_KEYS if key in first]
    # SLAAC inverts a bit of the MAC, so the last address can be the lower one.
    return [sorted(ends, key=lambda it: int(ip_address(it))) for ends in found]


def confirm_groups(call: Call, host_id: int, generations: dict[int, str]) -> None:
    """Record that a host has loaded exactly these groups."""
    stored = {it.group_id: it.digest for it in GENERATIONS.find(call.reader, host_id=host_id)}
    with Draft(call) as draft:
        draft.delete(ERRORS, host_id)
        for oid in sorted(stored.keys() - generations.keys()):
            draft.delete(GENERATIONS, host_id, oid)
        for oid, digest in sorted(generations.items() - stored.items()):
            draft.put(GENERATIONS, Generation(host_id, oid, digest))


def confirm_ports(call: Call, loaded: Iterable[Ports]) -> None:
    with Draft(call) as draft:
        for row in loaded:
            if draft.get(PORTS, row.vm, row.host_id) == row:
                draft.put(PORTS, row._replace(is_confirmed=1))


def record_error(call: Call, host_id: int, message: str) -> None:
    if ERRORS.get(call.reader, host_id) != (row := LoadError(host_id, message)):
        with Draft(call) as draft:
            draft.put(ERRORS, row)


def is_current(call: Call, row: Ports) -> bool:
    """Whether a host has confirmed a VM's ports and the present rules of their groups."""
    return bool(row.is_confirmed) and all(
        GENERATIONS.get(call.reader, row.host_id, oid)
        == Generation(row.host_id, oid, _compile(call, oid).generation)
        for oid in _group_ids(ports_of(row).values())
    )


def vm_states(call: Call, oid: int) -> dict[int, str]:
    """Return the state of each VM of a group. One that needs no rules on any host is UPDATED."""
    reader = call.reader
    states = {row.vm: UPDATED for row in MEMBERS.find(reader, group_id=oid)}
    if placed := reader.rows(*_PLACED_MEMBERS(oid, f'"{oid}"')):
        digest = _compile(call, oid).generation
        ready = {it.host_id for it in GENERATIONS.find(reader, group_id=oid) if it.digest == digest}
        failing = {it.host_id for it in ERRORS.find(reader)}
        for vm, host_id, is_confirmed in placed:
            if host_id in failing:
                states[int(vm or 0)] = ERROR
            elif not (is_confirmed and host_id in ready):
                states[int(vm or 0)] = OUTDATED
    return states
