"""How earlier releases protected unknown guests. The comparison with hosts has replaced it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from oned.agent.protocol import Report
from oned.agent.protocol.footprints import Footprint
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import attributes, counters, rows
from oned.resources.hosts.model import Host
from oned.resources.networks import leases, ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.vnc_ports import UNKNOWN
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
    highest = max((oid for oid in ids if oid <= limit), default=-1)
    table = Vm.KIND.table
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
        release_ports(draft, host_id, found)
        for oid, footprint in found.items():
            for port in footprint["ports"]:
                reservations.hold_port(draft, host_id, port, oid)
            for nic in footprint["nics"]:
                for network in networks:
                    if network.bridge == nic["bridge"]:
                        hold_address(draft, network.oid, nic["mac"])


def _ids(pattern: re.Pattern[str], names: Iterable[str]) -> list[int]:
    return [int(found[1]) for found in map(pattern.fullmatch, names) if found]


_PORTS = rows.loose(
    attributes.TABLE, "SELECT name, body FROM system_attributes WHERE name BETWEEN ? AND ?"
)


def hold_address(draft: Draft, network_id: int, mac: str, ended: Collection[int] = ()) -> None:
    """Put an address on hold if it is free, or is leased to one of the VMs that have ``ended``."""
    with suppress(Failure):  # the network or its range is newer too, or the address is in use
        found = ranges.matching(draft.call.view(Network, network_id).ranges, {"MAC": mac})
        for each, index in found:
            if each.is_shared:
                continue
            network = draft.edit(Network, network_id)
            own = network.find_range(each.id)
            assert own is not None
            editor = LeaseEditor.of(draft, network_id, own)
            if editor.holder(index) in ended:
                editor.free(index)
            leases.hold(draft, network, [ranges.Lease(own, index)])


def release_ports(draft: Draft, host: int, running: Collection[int]) -> None:
    """Free the ports of such guests that no longer run."""
    first, last = (vnc_ports.row_name(host, port) for port in (0, 99999))
    for name, body in draft.call.reader.rows(*_PORTS(first, last)):
        if str(body).endswith(UNKNOWN) and int(str(body).split()[0]) not in running:
            draft.delete(attributes.ROWS, name)
