"""Shows a network to clients, joined with its leases."""

from __future__ import annotations

from collections.abc import Iterator

from oned.model.access.acl import ObjectType
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools import xml
from oned.model.pools.objects import MODELS
from oned.resources.networks import holders, router_ports, updates
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import IP_KEYS, SLAAC, Range
from oned.template.xml import element

_LEASE = 64
"""The cost of rendering one."""


def in_list(call: Call, oid: int, body: str) -> str:
    return all_in_list(call, [oid], [body])[0]


def all_in_list(call: Call, oids: list[int], bodies: list[str]) -> list[str]:
    """Render networks with only the numbers of their leases."""

    def render(own: Call) -> Steps[list[str]]:
        found = []
        for body in bodies:
            found.append((yield from summary(own, Network.parse(body))))  # noqa: PERF401
        return found

    return call.sliced(("networks", *oids), render)


def summary(call: Call, network: Network) -> Steps[str]:
    """Render a network with only the number of its leases."""
    ranges = []
    used = 0
    for each in network.ranges:
        stored = StoredLeases(call, network.oid, each)
        used += (count := stored.count())
        ranges.append(_range(stored, count))
        yield 2 * QUERY + count // UNPARSED
    return (yield from _network(call, network, "".join(ranges), used, set()))


def with_leases(call: Call, oid: int, body: str) -> str:
    """Render a network with its holds, and the leases of the holders that the caller may see."""

    def render(own: Call) -> Steps[str]:
        network = Network.parse(body)
        yield len(body)
        ranges = []
        used = 0
        vms = _visible(own, router_ports.vms(own, oid))
        for each in network.ranges:
            stored = StoredLeases(own, oid, each)
            parts = []
            count = 0
            for page in stored.pages():
                shown = _visible_holders(own, {holder for _, holder in page})
                vms.update(holder for holder in shown if holder > HELD)
                parts.append(_leases(each, [lease for lease in page if lease[1] in shown]))
                count += len(page)
                yield len(page) * _LEASE
            ranges.append(_range(stored, count, f"<LEASES>{''.join(parts)}</LEASES>"))
            used += count
            yield 2 * QUERY
        return (yield from _network(own, network, "".join(ranges), used, vms))

    return call.sliced(("leases", oid), render)


def page_of_leases(call: Call, network: Network, offset: int, limit: int) -> Steps[tuple[str, int]]:
    """Render a page of the leases that ``with_leases`` shows, and no VMs; also count them all."""
    ranges = []
    used = 0
    total = 0
    for each in network.ranges:
        stored = StoredLeases(call, network.oid, each)
        wanted = []
        used += (count := stored.count())
        if call.caller.is_admin:
            wanted = stored.part(max(offset - total, 0), max(offset + limit - total, 0))
            total += count
        for page in () if call.caller.is_admin else stored.pages():
            shown = _visible_holders(call, {holder for _, holder in page})
            visible = [lease for lease in page if lease[1] in shown]
            wanted += visible[max(offset - total, 0) : max(offset + limit - total, 0)]
            total += len(visible)
            yield len(page) * _LEASE // 4
        ranges.append(_range(stored, count, f"<LEASES>{_leases(each, wanted)}</LEASES>"))
        yield 2 * QUERY + count // UNPARSED
    return (yield from _network(call, network, "".join(ranges), used, set())), total


def sorted_leases(call: Call, network: Network, order: str, wanted: slice) -> Steps[str]:
    """Render some of the leases that ``with_leases`` shows, in another order.

    ``order`` is ``address``, ``mac`` or ``holder``, with a minus to reverse it.
    """
    found = list[tuple[tuple[int, int], int, int, int]]()
    name = order.removeprefix("-")
    for at, each in enumerate(network.ranges):
        first = each.numbers(0)
        keys = ("MAC",) if name == "mac" else (*IP_KEYS, "MAC")
        start = next((first[key] for key in keys if key in first), 0)
        for page in StoredLeases(call, network.oid, each).pages():
            shown = _visible_holders(call, {holder for _, holder in page})
            found += [
                ((holder if name == "holder" else 0, start + index), at, index, holder)
                for index, holder in page
                if holder in shown
            ]
            yield len(page) * _LEASE // 4
        yield 2 * QUERY
    found.sort(reverse=order != name)
    return "".join([_leases(network.ranges[at], [(i, it)]) for _, at, i, it in found[wanted]])


def _visible_holders(call: Call, among: set[int]) -> set[int]:
    if call.caller.is_admin:
        return among | {HELD}
    by_type: dict[ObjectType, set[int]] = {}
    for kind, oid in map(holders.split, among - {HELD}):
        by_type.setdefault(kind, set()).add(oid)
    return {HELD} | {
        holders.of(kind, oid)
        for kind, oids in by_type.items()
        for oid in _visible(call, oids, kind)
    }


def _visible(call: Call, oids: set[int], of: ObjectType = ObjectType.VM) -> set[int]:
    kind = MODELS[of].KIND
    may_see = access.visible(call.caller, kind, call.rules, call.reader)
    if not may_see.sql:
        return oids
    sql = (
        f"SELECT oid FROM {kind.table} INDEXED BY {kind.table}_access"  # noqa: S608  # constants
        f" WHERE oid IN (SELECT value FROM json_each(?)) AND ({may_see.sql})"
    )
    return {int(oid or 0) for (oid,) in call.reader.rows(sql, (str([*oids]), *may_see.parameters))}


def _leases(of: Range, used: list[tuple[int, int]]) -> str:
    parts = []
    for index, holder in used:
        kind, oid = holders.split(holder)
        items = [*sorted(of.address(index).items()), (holders.TAGS[kind], oid)]
        parts.append(f"<LEASE>{''.join([f'<{tag}>{it}</{tag}>' for tag, it in items])}</LEASE>")
    return "".join(parts)


def _range(stored: StoredLeases, used: int, leases: str = "") -> str:
    of = stored.range
    values = of.values() | {"NEXT_INDEX": str(stored.next_index())}
    values["SHARED"] = "YES" if of.is_shared else "NO"
    items = "".join([element(*item) for item in (*sorted(values.items()), *_ends(of))])
    return f"<AR>{items}<USED_LEASES>{used}</USED_LEASES>{leases}</AR>"


def _ends(of: Range) -> Iterator[tuple[str, str]]:
    """Yield the last addresses, and the first derived ones, in the order of OpenNebula's schema."""
    last = {"MAC": "00:00:00:00:00:00"} | of.address(of.size - 1)
    for key in ("MAC", "IP", "IP6_ULA", "IP6_GLOBAL", "IP6"):
        if key in last:
            if key in SLAAC:
                yield key, of.address(0)[key]
            yield f"{key}_END", last[key]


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


def _network(call: Call, network: Network, ranges: str, used: int, vms: set[int]) -> Steps[str]:
    if routers := router_ports.routers(call, network.oid):
        routers = _visible(call, routers, ObjectType.VROUTER)
    computed = {
        "VROUTERS": xml.ids("VROUTERS", routers),
        "USED_LEASES": f"<USED_LEASES>{used}</USED_LEASES>",
        **_statuses(call, network, vms),
        "AR_POOL": f"<AR_POOL>{ranges}</AR_POOL>",
    }
    parts = [
        computed.get(each.tag) or each.write(getattr(network, each.name, None))
        for each in network.KIND.elements
    ]
    yield 2 * QUERY + sum(map(len, parts)) // UNPARSED
    return f"<VNET>{''.join(parts)}{network.unknown_xml}</VNET>"
