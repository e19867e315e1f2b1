"""Carries monitoring samples between members, outside the log. Frames may be lost."""

from collections.abc import Callable

from oned.node.connections import Connections
from oned.node.replica import Replica
from oned.node.transport.codec import SampleData
from oned.node.transport.links import Link

BACKLOG_BYTES = 2**20
"""A peer with this much queued data gets no samples, which would delay Raft's messages."""


class SampleChannel:
    """Exchanges samples with the members that support it. Others would close the connection.

    Attributes:
        deliver: gets the sender's name and the data of each frame.
    """

    def __init__(self, replica: Replica, connections: Connections) -> None:
        self._replica = replica
        self._connections = connections
        self.deliver: Callable[[str, bytes], None] = lambda _name, _data: None

    def peers(self) -> list[str]:
        """Return the names of the connected members that exchange samples."""
        return sorted(
            {link.name for link in self._connections.greeted() if self._is_accepted(link)}
        )

    def send(self, name: str, data: bytes) -> None:
        """Send samples to the member ``name``; drop them if it is unavailable or backlogged."""
        link = self._connections.link(name)
        if link is not None and self._is_accepted(link) and link.queued_bytes < BACKLOG_BYTES:
            link.send(SampleData(data))

    def received(self, link: Link, frame: SampleData) -> None:
        """Pass a frame's data to ``deliver``, if its sender is an accepted member."""
        if self._is_accepted(link):
            self.deliver(link.name, frame.data)

    def _is_accepted(self, link: Link) -> bool:
        """Return True if the peer is a member, and is not refused."""
        is_member = self._replica.core.configuration.named(link.name) is not None
        return is_member and not link.refused
