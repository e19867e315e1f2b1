"""Finds the networks on a bridge."""

from __future__ import annotations

import re
from collections.abc import Iterator

from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.tables import rows
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Range

_ANY = rows.search(Network.KIND.table, "SELECT 1 FROM network_pool LIMIT 1")
_NEXT = "SELECT oid, body FROM network_pool WHERE oid > ? ORDER BY oid LIMIT 8"
_BRIDGE = re.compile(r"<BRIDGE><!\[CDATA\[([^\]]*+)\]\]>")


def of(network: Network, part: Range) -> str:
    return part.attributes.get("BRIDGE") or network.bridge


def networks(call: Call) -> dict[str, tuple[int, ...]]:
    """Return the stored networks by their bridges. No tenant adds any before this call's change."""
    call.reader.rows(*_ANY())  # waits for the networks that are being written
    return call.sliced("bridges", _search, is_exclusive=True)


def _search(call: Call) -> Steps[dict[str, tuple[int, ...]]]:
    found: dict[str, list[int]] = {}
    for oid, body in _bodies(call):
        yield QUERY + len(body) // UNPARSED
        names = set(_BRIDGE.findall(body))
        if len(names) > 1:  # An item of any vector may have that name.
            network = Network.parse(body)
            names = {network.bridge, *(of(network, each) for each in network.ranges)}
            yield len(body)
        for name in names:
            found.setdefault(name, []).append(oid)
    return {name: tuple(oids) for name, oids in found.items()}


def _bodies(call: Call) -> Iterator[tuple[int, str]]:
    last, query = -1, rows.loose(Network.KIND.table, _NEXT)
    while page := call.reader.rows(*query(last)):
        for oid, body in page:
            yield (last := int(oid or 0)), str(body)
