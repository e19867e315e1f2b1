"""Shows a network to clients, joined with its leases."""

from __future__ import annotations

from collections.abc import Mapping

from oned.model.access.acl import ObjectType
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.pools.objects import MODELS
from oned.resources.networks import updates
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import HELD, Range
from oned.template.xml import element


def in_list(call: Call, oid: int, body: str) -> str:
    """Render a network with only the number of its leases."""
    network = Network.parse(body)
    stored = [StoredLeases(call, oid, each) for each in network.ranges]
    counts = [each.count() for each in stored]
    return _network(call, network, "".join(map(_range, stored, counts)), sum(counts), set())


def with_leases(call: Call, oid: int, body: str) -> str:
    """Render a network with the addresses on hold, and the leases of VMs the caller may see."""
    network = Network.parse(body)
    stored = [StoredLeases(call, oid, each) for each in network.ranges]
    leases = [each.all() for each in stored]
    vms = _visible(call, {vm for each in leases for vm in each.values()} - {HELD})
    ranges = [
        _range(each, len(used), _leases(each.range, used, vms))
        for each, used in zip(stored, leases, strict=True)
    ]
    return _network(call, network, "".join(ranges), sum(map(len, leases)), vms)


def _visible(call: Call, vms: set[int]) -> set[int]:
    kind = MODELS[ObjectType.VM].KIND
    may_see = access.visible(call.caller, kind, call.rules, call.reader)
    if not may_see.sql:
        return vms
    sql = (
        f"SELECT oid FROM {kind.table} INDEXED BY {kind.table}_access"  # noqa: S608  # constants
        f" WHERE oid IN (SELECT value FROM json_each(?)) AND ({may_see.sql})"
    )
    return {int(oid or 0) for (oid,) in call.reader.rows(sql, (str([*vms]), *may_see.parameters))}


def _leases(of: Range, used: Mapping[int, int], vms: set[int]) -> str:
    parts = []
    for index, vm in sorted(used.items()):
        if vm == HELD or vm in vms:
            address = of.address(index)
            ip = f"<IP>{address['IP']}</IP>" if "IP" in address else ""
            parts.append(f"<LEASE>{ip}<MAC>{address['MAC']}</MAC><VM>{vm}</VM></LEASE>")
    return f"<LEASES>{''.join(parts)}</LEASES>"


def _range(stored: StoredLeases, used: int, leases: str = "") -> str:
    of = stored.range
    values = of.values() | {"NEXT_INDEX": str(stored.next_index())}
    ends = [(f"{key}_END", it) for key, it in reversed(of.address(of.size - 1).items())]
    items = "".join([element(*item) for item in (*sorted(values.items()), *ends)])
    return f"<AR>{items}<USED_LEASES>{used}</USED_LEASES>{leases}</AR>"


def _statuses(call: Call, network: Network, vms: set[int]) -> dict[str, str]:
    """Render the network's state, and its VMs by the progress of its last update."""
    pending = updates.pending(call, network)
    state = updates.UPDATE_FAILURE if updates.ERROR in pending.values() else updates.READY
    shown = vms | _visible(call, set(pending)) if pending else vms
    lists = {
        f"{status}_VMS": [vm for vm in shown if pending.get(vm, updates.UPDATED) == status]
        for status in updates.STATUSES
    }
    return {"STATE": f"<STATE>{state}</STATE>"} | {it: xml.ids(it, lists[it]) for it in lists}


def _network(call: Call, network: Network, ranges: str, used: int, vms: set[int]) -> str:
    computed = {
        "USED_LEASES": f"<USED_LEASES>{used}</USED_LEASES>",
        **_statuses(call, network, vms),
        "AR_POOL": f"<AR_POOL>{ranges}</AR_POOL>",
    }
    parts = [
        computed.get(each.tag) or each.write(getattr(network, each.name, None))
        for each in network.KIND.elements
    ]
    return f"<VNET>{''.join(parts)}{network.unknown_xml}</VNET>"
