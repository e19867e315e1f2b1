"""Cuts a host off from Ceph, and lets it back in. Another host does both.

An entry for one client would not do, because a new process on that host could write again.
"""

from __future__ import annotations

from ipaddress import ip_address
from typing import Literal, TypedDict

from oned.agent.action import Action
from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.facets.ceph import CEPH
from oned.agent.protocol import Ceph, Result

LIFETIME_SECONDS = 10 * 365 * 24 * 3600
"""After Ceph's default of one hour, the host's guests could write again."""


class Blocklist(TypedDict):
    """Add a host's IP addresses to the blocklists of these clusters, or remove them."""

    action: Literal["blocklist-add", "blocklist-remove"]
    clusters: list[Ceph]
    addresses: list[str]


async def change(attempt: Attempt, work: Blocklist) -> Result:
    is_added = work["action"] == "blocklist-add"
    entries = list(map(_entry, work["addresses"]))
    if is_added and not (entries and work["clusters"]):
        raise Failed("The host has no known address, or no Ceph cluster, to be blocklisted in")
    for ceph in work["clusters"]:
        cluster = attempt.system.facet(CEPH)(ceph, attempt.lock)
        for entry in entries:
            await attempt.check()
            # An existing entry is added again, because it may be about to expire.
            await (cluster.block(entry, LIFETIME_SECONDS) if is_added else cluster.unblock(entry))
        listed = await cluster.blocklist()
        if wrong := [entry for entry in entries if (entry in listed) != is_added]:
            raise Failed(f"Ceph's blocklist has not taken the change of {wrong[0]}")
    return {"outcome": "done"}


def _entry(text: str) -> str:
    try:
        address = str(ip_address(text))
    except ValueError:
        raise Failed(f"{text[:64]!r} is not an IP address") from None
    return f"[{address}]:0/0" if ":" in address else f"{address}:0/0"


ACTIONS = {"blocklist-add": Action(change), "blocklist-remove": Action(change)}
