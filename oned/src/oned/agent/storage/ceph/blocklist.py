"""Adds a host's addresses to Ceph's blocklist, and removes them. Another host does both.

An entry for one client would not do, because a new process on that host could write again.
"""

from __future__ import annotations

from ipaddress import ip_address

from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Result
from oned.agent.protocol.disk_types.ceph import Blocklist
from oned.agent.storage.ceph.facet import CEPH, Cluster

LIFETIME_SECONDS = 10 * 365 * 24 * 3600
"""After Ceph's default of one hour, the host's guests could write again."""


async def add(attempt: Attempt, work: Blocklist) -> Result:
    """Blocklist the addresses in each cluster for ``LIFETIME_SECONDS``, or raise ``Failed``.

    An existing entry is not renewed if at least half of that time remains.
    """
    entries = list(map(_entry, work["addresses"]))
    if not (entries and work["clusters"]):
        raise Failed("The host has no known address, or no Ceph cluster, to be blocklisted in")
    for cluster in _clusters(attempt, work):
        listed = await cluster.blocklist()
        for entry in _lacking(entries, listed):
            await attempt.check()
            # Ceph reports success for an entry that it has, but keeps the old expiry.
            if entry in listed:
                await cluster.unblock(entry)
            await cluster.block(entry, LIFETIME_SECONDS)
        if lacking := _lacking(entries, await cluster.blocklist()):
            raise Failed(f"Ceph's blocklist has no lasting entry for {lacking[0]}")
    return {"outcome": "done"}


async def remove(attempt: Attempt, work: Blocklist) -> Result:
    """Remove ``work["addresses"]`` from the blocklist of each cluster in ``work``."""
    for cluster in _clusters(attempt, work):
        for entry in map(_entry, work["addresses"]):
            await attempt.check()
            await cluster.unblock(entry)
    return {"outcome": "done"}


def _clusters(attempt: Attempt, work: Blocklist) -> list[Cluster]:
    """Return a client for each Ceph cluster that the order names."""
    return [attempt.system.facet(CEPH)(ceph, attempt.lock) for ceph in work["clusters"]]


def _lacking(entries: list[str], listed: dict[str, int]) -> list[str]:
    """Return the ``entries`` that are not in the blocklist, or expire within half of
    ``LIFETIME_SECONDS``.

    ``listed`` has the remaining seconds of each entry in the blocklist. A short-lived entry is safe
    to replace, because no VM was restarted in reliance on it.
    """
    return [entry for entry in entries if listed.get(entry, 0) < LIFETIME_SECONDS // 2]


def _entry(text: str) -> str:
    """Return the blocklist entry for all clients at an IP address; raise ``Failed`` if invalid."""
    try:
        address = str(ip_address(text))
    except ValueError:
        raise Failed(f"{text[:64]!r} is not an IP address") from None
    return f"[{address}]:0/0" if ":" in address else f"{address}:0/0"


ACTIONS = {"blocklist-add": Action(add), "blocklist-remove": Action(remove)}
