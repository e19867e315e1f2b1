"""Protects the guests that a restored zone finds in its hosts' reports.

A backup, and the last seconds before a disaster, leave no other trace of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from oned.agent.protocol import Report
from oned.agent.protocol.footprints import Footprint
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import counters, rows
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from oned.resources.vms.model import Vm
from oned.resources.zone.restores import holds, reservations

IDS_AHEAD_MAX = 1_000_000
"""A higher ID than the restored one by this much is no VM of the zone. It must not use up IDs."""

_DOMAIN = re.compile(r"one-([0-9]{1,10})")
_DIRECTORY = re.compile(r"[0-9]+/([0-9]{1,10})")
_NETWORKS = rows.loose(Network.KIND.table, "SELECT oid FROM network_pool")


def zombies(call: Call, host_id: int, report: Report) -> dict[int, str] | None:
    """The UUIDs of domains that the zone does not have on a host, by VM ID; None if not asked."""
    if report["domains"] is None or holds.last_restored_id(call.reader) is None:
        return None
    own = call.load(Host, host_id).vms
    named = ((_DOMAIN.fullmatch(name), uuid) for name, uuid in report["domains"].items())
    return {int(found[1]): uuid for found, uuid in named if found and int(found[1]) not in own}


def skip_ids(call: Call, report: Report) -> None:
    """Give no new VM the ID of a domain or directory that a host has."""
    if (restored := holds.last_restored_id(call.reader)) is None:
        return
    ids = [*_ids(_DOMAIN, report["domains"] or ()), *_ids(_DIRECTORY, report["directories"])]
    limit = min(restored + IDS_AHEAD_MAX, counters.OID_MAX - 1)
    highest, table = max((oid for oid in ids if oid <= limit), default=-1), Vm.KIND.table
    if highest > max(counters.last_oid(call.reader, table), call.reader.last_id(table) or -1):
        draft = Draft(call)
        call.ids[table] = highest
        draft.commit(counters.raise_to(table, highest))


def protect(call: Call, host_id: int, found: Mapping[int, Footprint]) -> None:
    """Hold the addresses and ports of all of a host's zombies, by VM ID."""
    bridges = {nic["bridge"] for each in found.values() for nic in each["nics"]}
    networks = [
        call.view(Network, int(oid or 0))
        for (oid,) in (call.reader.rows(*_NETWORKS()) if bridges else ())
    ]
    with Draft(call) as draft:
        reservations.release_ports(draft, host_id, found)
        for oid, footprint in found.items():
            for port in footprint["ports"]:
                reservations.hold_port(draft, host_id, port, oid)
            for nic in footprint["nics"]:
                for network in networks:
                    if network.bridge == nic["bridge"]:
                        reservations.hold_address(draft, network.oid, nic["mac"])


def _ids(pattern: re.Pattern[str], names: Iterable[str]) -> list[int]:
    return [int(found[1]) for found in map(pattern.fullmatch, names) if found]
