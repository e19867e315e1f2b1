"""Keeps a tenant's address ranges out of the other networks on the same bridge.

Leases are unique only within a network. With an overlapping range, a tenant could lease the IP and
MAC address of somebody else's VM. Administrators may create overlaps.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterable, Mapping
from itertools import accumulate

from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized
from oned.model.pools import xml
from oned.model.tables import rows
from oned.resources.networks import links
from oned.resources.networks.drivers import OPEN_VSWITCH
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Range

NETWORKS_MAX = 1024
TEXT_MAX = 2 << 20
"""Of the networks that one call compares, without their leases: parsing them blocks the server."""

_WITH_TEXT = rows.search(
    Network.KIND.table, "SELECT body FROM network_pool WHERE oid != ? AND instr(body, ?) LIMIT ?"
)
_LEASES = re.compile(r"<ALLOCATED><!\[CDATA\[[-0-9 ]*+\]\]></ALLOCATED>")
_NO_LEASES = "<ALLOCATED><![CDATA[]]></ALLOCATED>"

Extents = Mapping[tuple[int, str], int]
"""The size of each range, by its id and bridge."""


def extents(network: Network) -> Extents:
    return {(each.id, _bridge(network, each)): each.size for each in network.ranges}


def check(call: Call, network: Network, before: Extents) -> None:
    """Refuse addresses that ``network`` has gained since ``before``, if another one has them."""
    if call.caller.is_admin:
        return
    gained: dict[str, list[Range]] = {}
    for each in network.ranges:
        bridge = _bridge(network, each)
        start = before.get((each.id, bridge), 0)
        if each.size > start:
            part = each.part(start, each.size - start)
            gained.setdefault(bridge, []).append(part)
    for bridge, body in _neighbours(call, network, gained):
        other = Network.parse(body)
        taken = [each for each in other.ranges if _bridge(other, each) == bridge]
        shared = _overlapping(gained[bridge], taken)
        if shared and not _are_apart(_tags(network, gained[bridge]), _tags(other, taken)):
            raise unauthorized(
                call.caller.uid,
                f"Address range {shared.id} would overlap virtual network {other.oid} on"
                f" bridge {bridge}. Only group oneadmin may do that",
            )


def _tags(network: Network, among: list[Range]) -> set[str]:
    """Return the VLAN of each range on Open vSwitch, or an empty text if it is not in just one."""
    return {
        link.get("VLAN_ID", "")
        if link["BRIDGE_TYPE"] == OPEN_VSWITCH and "VLAN_TAGGED_ID" not in link
        else ""
        for link in (links.of(network, each.id) for each in among)
    }


def _are_apart(tags: set[str], others: set[str]) -> bool:
    return all(tags | others) and tags.isdisjoint(others)


def _neighbours(call: Call, network: Network, bridges: Iterable[str]) -> list[tuple[str, str]]:
    """The other networks on these bridges, each as its bridge and its body without leases."""
    found, size = [], 0
    for bridge in bridges:
        question = _WITH_TEXT(network.oid, f"<BRIDGE>{xml.cdata(bridge)}", NETWORKS_MAX + 1)
        for (stored,) in call.reader.rows(*question):
            body = _LEASES.sub(_NO_LEASES, str(stored))
            found.append((bridge, body))
            size += len(body)
            if len(found) > NETWORKS_MAX or size > TEXT_MAX:
                raise unauthorized(
                    call.caller.uid,
                    f"Bridge {bridge} has too many networks to check for overlaps (more than"
                    f" {NETWORKS_MAX}, or {TEXT_MAX >> 20} MiB). Only group oneadmin may add"
                    " addresses there",
                )
    return found


def _overlapping(parts: list[Range], taken: list[Range]) -> Range | None:
    """Return a part that shares an address with ``taken``, without comparing every pair."""
    firsts = [(each.firsts(), each.capacity) for each in taken]
    for key in ("MAC", "IP", "IP6"):
        spans = sorted((it[key], it[key] + size) for it, size in firsts if key in it)
        ends = [0, *accumulate((end for _, end in spans), max)]
        for part in parts:
            start = part.firsts().get(key)
            if start is not None and ends[bisect_left(spans, (start + part.capacity, 0))] > start:
                return part
    return None


def _bridge(network: Network, of: Range) -> str:
    return of.attributes.get("BRIDGE") or network.bridge
