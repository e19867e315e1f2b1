"""The connections to the peers, as the parts of a node see them."""

from collections.abc import Sequence

from oned.node.transport.links import Link
from oned.node.transport.peers import Peers
from oned.raft.types import Member


class Connections:
    """Looks up connected peers.

    Attributes:
        peers: the peer port; None before startup and in solo mode.
    """

    def __init__(self) -> None:
        self.peers: Peers | None = None

    def link(self, name: str) -> Link | None:
        """Return the newest connection to this peer with a completed handshake, or None."""
        return None if self.peers is None else self.peers.link(name)

    def greeted(self) -> Sequence[Link]:
        """Return all connections that have completed the handshake."""
        return () if self.peers is None else self.peers.greeted()


def is_bound(link: Link, member: Member) -> bool:
    """Return True if the peer at ``link`` has this member's server ID, and is not refused.

    A voter must also report the disk ID (the identity of its database) that is registered for it,
    if there is one.
    """
    hello = link.hello
    if hello is None or hello.server_id != member.server_id or link.refused:
        return False
    return not member.voter or not member.disk or hello.disk == member.disk
