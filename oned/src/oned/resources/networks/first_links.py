"""Records the links that a network of an imported zone had before its first update.

OpenNebula lets a NIC override its link's settings, but does not record that it does. Comparing a
NIC that was never updated with its first link tells its own values from inherited ones.
"""

import json
from collections.abc import Mapping
from typing import NamedTuple

from oned.model import activation
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.table import Table
from oned.resources.networks import updates
from oned.resources.networks.model import Network

WHOLE = -1
"""Stands for the network itself among the IDs of its address ranges."""


class FirstLinks(NamedTuple):
    """``body`` is a JSON object of links by range ID, without those that equal the network's."""

    network_id: int
    body: str


ROWS = Table("network_first_links", FirstLinks, shared=False)


def record(draft: Draft, network: Network, links: Mapping[int, Mapping[str, str]]) -> None:
    """Store a network's former ``links``, by range ID, if an imported zone first updates it."""
    call = draft.call
    if updates.version(call, network.oid) or activation.read(call.reader) is None:
        return
    kept = {key: link for key, link in links.items() if key == WHOLE or link != links[WHOLE]}
    draft.put(ROWS, FirstLinks(network.oid, json.dumps(kept, separators=(",", ":"))))


def read(call: Call, oid: int, range_id: int) -> dict[str, str] | None:
    """Return the first link of a range of network ``oid``, or None if none was recorded."""
    if (row := ROWS.get(call.reader, oid)) is None:
        return None
    links: dict[str, dict[str, str]] = json.loads(row.body)
    return links.get(str(range_id), links[str(WHOLE)])


def forget(draft: Draft, oid: int) -> None:
    """Delete the first links of a deleted network."""
    if draft.get(ROWS, oid):
        draft.delete(ROWS, oid)
