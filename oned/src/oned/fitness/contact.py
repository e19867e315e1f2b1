"""Finds partial partitions: two servers that would not hear each other in an election."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from oned.fitness.impairments import PEERS, Finding, listed


def findings(
    name: str, hears: Mapping[str, Collection[str]], members: Collection[str]
) -> Iterator[Finding]:
    """Judge the server ``name``. ``hears`` has each peer that it hears, and whom that one hears.

    A server that nobody hears is down, which is no fault of this one.
    """
    heard_by_others = {each for heard in hears.values() for each in heard if each in members}
    if lost := [it for it in heard_by_others - {name} if name not in hears.get(it, ())]:
        yield PEERS.found(f"has no contact with {listed(lost)}, but another server has")
