"""The functions with which earlier releases protected *zombies* after a restore.

A zombie is a guest that runs on a host, but that the restored database does not list there. Its ID,
addresses and console ports must not be reused. ``oned.resources.zone.restores`` now does this.
"""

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
"""IDs further than this above the restored counter are ignored, so they cannot use up all IDs."""

_DOMAIN = re.compile(r"one-([0-9]{1,10})")
_DIRECTORY = re.compile(r"[0-9]+/([0-9]{1,10})")
_NETWORKS = rows.loose(Network.KIND.table, "SELECT oid FROM network_pool")


def zombies(call: Call, host_id: int, report: Report) -> dict[int, str] | None:
    """Return the UUIDs of the zombies in a host's report, by VM ID.

    Return None if the zone was never restored, or libvirt did not list its domains.
    """
    if report["domains"] is None or holds.last_restored_id(call.reader) is None:
        return None
    known = call.load(Host, host_id).vms
    named = ((_DOMAIN.fullmatch(name), uuid) for name, uuid in report["domains"].items())
    return {int(match[1]): uuid for match, uuid in named if match and int(match[1]) not in known}


def skip_ids(call: Call, report: Report) -> None:
    """In a restored zone, raise the VM counter to the highest ID in a host's report.

    So no new VM gets the ID of an existing domain or directory.

    IDs more than ``IDS_AHEAD_MAX`` above the restored counter are ignored.
    """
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
    """Reserve the addresses and console ports of a host's zombies, and free former zombies' ports.

    ``found`` has the NICs and ports of all its zombies, by VM ID.
    """
    bridges = {nic["bridge"] for guest in found.values() for nic in guest["nics"]}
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
    """Return the ID that ``pattern`` captures in each name that it matches."""
    return [int(match[1]) for match in map(pattern.fullmatch, names) if match]


_PORTS = rows.loose(
    attributes.TABLE, "SELECT name, body FROM system_attributes WHERE name BETWEEN ? AND ?"
)


def hold_address(draft: Draft, network_id: int, mac: str, ended: Collection[int] = ()) -> None:
    """Put the network's address with this ``mac`` on hold, so that no VM can lease it.

    A lease of a VM whose ID is in ``ended`` is freed first. Nothing happens if the address is
    otherwise in use, does not exist, or is in a shared range.
    """
    with suppress(Failure):  # the network or its range is newer too, or the address is in use
        matches = ranges.matching(draft.call.view(Network, network_id).ranges, {"MAC": mac})
        for candidate, index in matches:
            if candidate.is_shared:
                continue
            network = draft.edit(Network, network_id)
            editable = network.find_range(candidate.id)
            assert editable is not None
            editor = LeaseEditor.of(draft, network_id, editable)
            if editor.holder(index) in ended:
                editor.free(index)
            leases.hold(draft, network, [ranges.Lease(editable, index)])


def release_ports(draft: Draft, host: int, running: Collection[int]) -> None:
    """Free a host's console ports that are reserved for zombies whose IDs are not in
    ``running``.
    """
    first, last = (vnc_ports.row_name(host, port) for port in (0, 99999))
    for name, body in draft.call.reader.rows(*_PORTS(first, last)):
        if str(body).endswith(UNKNOWN) and int(str(body).split()[0]) not in running:
            draft.delete(attributes.ROWS, name)
