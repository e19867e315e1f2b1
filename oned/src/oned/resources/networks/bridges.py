"""Finds the networks on a bridge."""

from collections.abc import Iterator

from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Range

_ANY = rows.search(Network.KIND.table, "SELECT 1 FROM network_pool LIMIT 1")
_NEXT = "SELECT oid, body FROM network_pool WHERE oid > ? ORDER BY oid LIMIT 8"
_BRIDGE = BodyPath(Network.KIND, "BRIDGE")
_OF_RANGES = BodyPath(Network.KIND, "AR_POOL/AR/BRIDGE")


def of(network: Network, part: Range) -> str:
    """Return the name of an address range's bridge: its BRIDGE, or else the network's."""
    return part.attributes.get("BRIDGE") or network.bridge


def networks(call: Call) -> dict[str, tuple[int, ...]]:
    """Return the IDs of all stored networks, by the names of the bridges that they use.

    Calls that use this are serialized, so no tenant can add a network before this call's change.
    """
    call.reader.rows(*_ANY())  # waits for the networks that are being written
    return call.sliced("bridges", _search, is_exclusive=True)


def _search(call: Call) -> Steps[dict[str, tuple[int, ...]]]:
    """Scan all networks, and return their IDs by bridge name.

    Yields cost estimates along the way, so that the server can pause the scan.
    """
    by_bridge: dict[str, list[int]] = {}
    for oid, body in _bodies(call):
        yield QUERY + len(body) // UNPARSED
        if names := set(_OF_RANGES.texts(body)):
            yield len(body)
        for name in names | {_BRIDGE.text(body)}:
            by_bridge.setdefault(name, []).append(oid)
    return {name: tuple(oids) for name, oids in by_bridge.items()}


def _bodies(call: Call) -> Iterator[tuple[int, str]]:
    """Yield the ID and XML body of every network, reading a few at a time."""
    last = -1
    query = rows.loose(Network.KIND.table, _NEXT)
    while page := call.reader.rows(*query(last)):
        for oid, body in page:
            yield (last := int(oid or 0)), str(body)
