"""Detects two servers that disagree about the address of either, so that they do not connect.

Only ``oned move`` changes the address of a voter that keeps its database. So either one server has
not been told of the move yet, or one is a copy: a clone that was given a new address, or an old
machine that has come back. Neither certificate nor history distinguishes a copy from its original.
"""

from oned.raft.types import Configuration

Addresses = tuple[tuple[str, str, str], ...]
"""For each end of a connection: its name, its ID with its disk, and its peer endpoint."""


def believed(configuration: Configuration, *, own: str, disk: str, peer: str) -> Addresses:
    """Return the addresses of the servers ``own`` and ``peer``, according to ``configuration``.

    Return () unless this server is registered with the disk ID ``disk``: while it is still catching
    up, it may be replaying former addresses.
    """
    member = configuration.named(own)
    if member is None or member.disk != disk:
        return ()
    return tuple(
        (end.name, f"{end.server_id} {end.disk}", end.peer_endpoint)
        for end in (member, configuration.named(peer))
        if end is not None and end.disk
    )


def disagreement(ours: Addresses, theirs: Addresses) -> str:
    """Compare this server's and a peer's view of their addresses, and return a reason to refuse the
    peer.

    Return "" unless ``ours`` and ``theirs`` give different addresses for the same server. Both ends
    come to the same result.
    """
    for name, identity, address in ours:
        for _, other_identity, other in theirs:
            if identity == other_identity and address.lower() != other.lower():
                first, second = sorted((address, other))
                return (
                    "run the same 'oned move' on both servers, or stop the copy:"
                    f" {name} is at {first} or {second}"
                )
    return ""
