"""Tells the other members which connections clients have to this server, outside the log."""

from collections.abc import Callable, Iterable
from weakref import WeakSet

from oned.node.connections import Connections
from oned.node.replica import Replica
from oned.node.transport.codec import CLIENTS, ClientConnections
from oned.node.transport.links import Link


class ClientChannel:
    """Exchanges changes of the clients' connections with the members that support it.

    Attributes:
        deliver: gets the sender's name and each frame.
    """

    def __init__(self, replica: Replica, connections: Connections) -> None:
        self._replica = replica
        self._connections = connections
        self._informed: WeakSet[Link] = WeakSet()
        self.deliver: Callable[[str, ClientConnections], None] = lambda _name, _frame: None

    def send(self, change: ClientConnections, listed: Iterable[bytes]) -> None:
        """Send a change to each member, unless it is empty.

        A member that is newly connected, or was too slow for an earlier change, also gets all open
        connections, which are ``listed``.
        """
        for member in self._replica.core.configuration.members:
            link = self._connections.link(member.name)
            if link is None or link.hello is None or CLIENTS not in link.hello.supports:
                continue
            frame = change
            if link not in self._informed:
                frame = ClientConnections(tuple(listed), change.closed, change.answering)
            if not (frame.opened or frame.closed or frame.answering) or link.send(frame):
                self._informed.add(link)
            else:
                self._informed.discard(link)

    def received(self, link: Link, frame: ClientConnections) -> None:
        """Pass a frame to ``deliver``. The peer was admitted in its handshake."""
        self.deliver(link.name, frame)
