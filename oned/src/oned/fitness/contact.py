"""Detects partial partitions: two running servers that could not exchange votes."""

from collections.abc import Collection, Iterator, Mapping

from oned.fitness.impairments import PEERS, Finding, listed


def findings(
    name: str, hears: Mapping[str, Collection[str]], members: Collection[str]
) -> Iterator[Finding]:
    """Yield a ``PEERS`` finding if the server ``name`` lacks contact with a running member.

    ``hears`` maps each peer from which that server receives reports to the servers from which the
    peer receives them. A member from which no peer receives reports is down, which is no fault of
    this server.
    """
    heard_by_others = {server for heard in hears.values() for server in heard if server in members}
    if lost := [peer for peer in heard_by_others - {name} if name not in hears.get(peer, ())]:
        yield PEERS.found(f"has no contact with {listed(lost)}, but another server has")
