"""Keeps other VMs from the addresses and console ports of guests that the zone does not manage."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import attributes, rows
from oned.resources.networks import leases, ranges
from oned.resources.networks.lease_rows import LeaseEditor
from oned.resources.networks.model import Network
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.vnc_ports import UNKNOWN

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


def hold_port(draft: Draft, host: int, port: int, vm: int, ended: Collection[int] = ()) -> None:
    """The same for a console port."""
    name = vnc_ports.row_name(host, port)
    row = draft.get(attributes.ROWS, name)
    if row is None or int(row.body.split()[0]) in ended:
        draft.put(attributes.ROWS, attributes.Attribute(name, f"{vm}{UNKNOWN}"))


def release_ports(draft: Draft, host: int, running: Collection[int]) -> None:
    """Free the ports of such guests that no longer run."""
    first, last = (vnc_ports.row_name(host, port) for port in (0, 99999))
    for name, body in draft.call.reader.rows(*_PORTS(first, last)):
        if str(body).endswith(UNKNOWN) and int(str(body).split()[0]) not in running:
            draft.delete(attributes.ROWS, name)
