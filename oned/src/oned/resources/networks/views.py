"""Renders a network's XML for clients, joined with its leases.

Functions that return ``Steps`` yield their cost as they go, so that the server can pause them.
"""

from collections.abc import Iterator

from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.common import lists, secrecy
from oned.model.pools import xml
from oned.resources.networks import holders, router_ports, updates
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import IP_KEYS, SLAAC, Range
from oned.template.xml import element

_LEASE = 64
"""The cost of rendering one lease."""


def in_list(call: Call, oid: int, body: str) -> str:
    """Render one stored network for a list: with lease counts, but no leases."""
    return all_in_list(call, [oid], [body])[0]


def all_in_list(call: Call, oids: list[int], bodies: list[str]) -> list[str]:
    """Render stored networks for a list: with lease counts, but no leases."""

    def render(own: Call) -> Steps[list[str]]:
        """Return the XML of each network, with lease counts only."""
        rendered = []
        for body in bodies:
            rendered.append((yield from summary(own, Network.parse(body))))  # noqa: PERF401
        return rendered

    return call.sliced(("networks", *oids), render)


def summary(call: Call, network: Network) -> Steps[str]:
    """Render a network's XML with the number of its leases, but without listing them."""
    ranges = []
    used = 0
    for address_range in network.ranges:
        stored = StoredLeases(call, network.oid, address_range)
        used += (count := stored.count())
        ranges.append(_range(stored, count))
        yield 2 * QUERY + count // UNPARSED
    return (yield from _network(call, network, "".join(ranges), used, set()))


def with_leases(call: Call, oid: int, body: str) -> str:
    """Render a network with its holds, and the leases of the holders that the caller may see."""

    def render(own: Call) -> Steps[str]:
        """Return the network's XML with its visible leases, reading them page by page."""
        network = Network.parse(body)
        yield len(body)
        ranges = []
        used = 0
        vms = secrecy.visible_ids(own, router_ports.vms(own, oid))
        for address_range in network.ranges:
            stored = StoredLeases(own, oid, address_range)
            parts = []
            count = stored.count()
            for page in _pages(own, stored, count):
                shown = _visible_holders(own, {holder for _, holder in page})
                vms.update(holder for holder in shown if holder > HELD)
                parts.append(_leases(address_range, [lease for lease in page if lease[1] in shown]))
                yield len(page) * _LEASE
            ranges.append(_range(stored, count, f"<LEASES>{''.join(parts)}</LEASES>"))
            used += count
            yield 2 * QUERY
        return (yield from _network(own, network, "".join(ranges), used, vms))

    return call.sliced(("leases", oid), render)


def page_of_leases(call: Call, network: Network, offset: int, limit: int) -> Steps[tuple[str, int]]:
    """Return a network's XML with one page of its visible leases, and their total number.

    The XML does not list the VMs that are up to date.
    """
    ranges = []
    used = 0
    total = 0
    for address_range in network.ranges:
        stored = StoredLeases(call, network.oid, address_range)
        wanted = []
        used += (count := stored.count())
        if call.caller.is_admin:
            wanted = stored.part(max(offset - total, 0), max(offset + limit - total, 0))
            total += count
        for page in () if call.caller.is_admin else _pages(call, stored, count):
            shown = _visible_holders(call, {holder for _, holder in page})
            visible = [lease for lease in page if lease[1] in shown]
            wanted += visible[max(offset - total, 0) : max(offset + limit - total, 0)]
            total += len(visible)
            yield len(page) * _LEASE // 4
        ranges.append(_range(stored, count, f"<LEASES>{_leases(address_range, wanted)}</LEASES>"))
        yield 2 * QUERY + count // UNPARSED
    return (yield from _network(call, network, "".join(ranges), used, set())), total


def sorted_leases(call: Call, network: Network, order: str, wanted: slice) -> Steps[str]:
    """Sort the leases that the caller may see, and render the slice ``wanted`` as LEASE elements.

    ``order`` is ``address``, ``mac`` or ``holder``, with a minus to reverse it.
    """
    leases = list[tuple[tuple[int, int], int, int, int]]()
    name = order.removeprefix("-")
    for at, address_range in enumerate(network.ranges):
        first = address_range.numbers(0)
        keys = ("MAC",) if name == "mac" else (*IP_KEYS, "MAC")
        start = next((first[key] for key in keys if key in first), 0)
        for page in StoredLeases(call, network.oid, address_range).pages():
            shown = _visible_holders(call, {holder for _, holder in page})
            leases += [
                ((holder if name == "holder" else 0, start + index), at, index, holder)
                for index, holder in page
                if holder in shown
            ]
            yield len(page) * _LEASE // 4
        yield 2 * QUERY
    leases.sort(reverse=order != name)
    return "".join([_leases(network.ranges[at], [(i, it)]) for _, at, i, it in leases[wanted]])


def _pages(call: Call, stored: StoredLeases, count: int) -> Iterator[list[tuple[int, int]]]:
    """Return the pages of a range's ``count`` leases. Those of invisible VMs may be left out."""
    return stored.pages(lists.few_visible(call, ObjectType.VM) if count > lists.SHORT else None)


def _visible_holders(call: Call, among: set[int]) -> set[int]:
    """Return the holders in ``among`` that the caller may see, and always ``HELD``."""
    if call.caller.is_admin:
        return among | {HELD}
    by_type: dict[ObjectType, set[int]] = {}
    for kind, oid in map(holders.split, among - {HELD}):
        by_type.setdefault(kind, set()).add(oid)
    return {HELD} | {
        holders.of(kind, oid)
        for kind, oids in by_type.items()
        for oid in secrecy.visible_ids(call, oids, kind)
    }


def _leases(of: Range, used: list[tuple[int, int]]) -> str:
    """Render a ``<LEASE>`` element for each (index, holder) pair of a range."""
    parts = []
    for index, holder in used:
        kind, oid = holders.split(holder)
        items = [*sorted(of.address(index).items()), (holders.TAGS[kind], oid)]
        parts.append(f"<LEASE>{''.join([f'<{tag}>{it}</{tag}>' for tag, it in items])}</LEASE>")
    return "".join(parts)


def _range(stored: StoredLeases, used: int, leases: str = "") -> str:
    """Render a range's ``<AR>`` element, with its lease count ``used`` and the XML ``leases``."""
    of = stored.range
    values = of.values() | {"NEXT_INDEX": str(stored.next_index())}
    values["SHARED"] = "YES" if of.is_shared else "NO"
    items = "".join([element(*item) for item in (*sorted(values.items()), *_ends(of))])
    return f"<AR>{items}<USED_LEASES>{used}</USED_LEASES>{leases}</AR>"


def _ends(of: Range) -> Iterator[tuple[str, str]]:
    """Yield (tag, address) for a range's last addresses, and its first SLAAC addresses.

    The order is that of OpenNebula's schema.
    """
    last = {"MAC": "00:00:00:00:00:00"} | of.address(of.size - 1)
    for key in ("MAC", "IP", "IP6_ULA", "IP6_GLOBAL", "IP6"):
        if key in last:
            if key in SLAAC:
                yield key, of.address(0)[key]
            yield f"{key}_END", last[key]


def _statuses(call: Call, network: Network, vms: set[int]) -> dict[str, str]:
    """Return the XML of STATE and of the VM lists, such as OUTDATED_VMS, by tag.

    The lists have the VMs in ``vms``, and those visible to the caller that are not up to date.
    """
    pending = updates.pending(call, network)
    state = updates.UPDATE_FAILURE if updates.ERROR in pending.values() else updates.READY
    shown = vms | secrecy.visible_ids(call, set(pending)) if pending else vms
    by_status = {
        f"{status}_VMS": [vm for vm in shown if pending.get(vm, updates.UPDATED) == status]
        for status in updates.STATUSES
    }
    return {"STATE": f"<STATE>{state}</STATE>"} | {
        it: xml.ids(it, ids) for it, ids in by_status.items()
    }


def _network(call: Call, network: Network, ranges: str, used: int, vms: set[int]) -> Steps[str]:
    """Render the ``<VNET>`` element, from its ranges' XML, its lease count and the VMs to list."""
    if routers := router_ports.routers(call, network.oid):
        routers = secrecy.visible_ids(call, routers, ObjectType.VROUTER)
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
