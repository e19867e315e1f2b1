"""Queues incoming Raft messages for the core, and routes outgoing ones."""

from collections import deque
from collections.abc import Sequence

from oned.model.tables import levels
from oned.node.connections import Connections, is_bound
from oned.node.replica import Replica
from oned.node.transport.links import Link
from oned.raft.messages import TO_BE_COUNTED, Message
from oned.raft.types import Member, ServerId

MAX_INBOX = 8192
"""The most messages that may wait for the core. Further ones are dropped, which Raft tolerates."""


class Mailbox:
    def __init__(self, replica: Replica, connections: Connections) -> None:
        self._replica = replica
        self._connections = connections
        self._inbox: deque[Message] = deque()
        self._routes: dict[ServerId, Link] = {}

    @property
    def is_full(self) -> bool:
        return len(self._inbox) >= MAX_INBOX

    def put(self, link: Link, message: Message) -> None:
        """Queue a message, and remember its connection for replies."""
        self._routes[message.sender] = link
        self._inbox.append(message)

    def deliver(self, now: float) -> None:
        """Pass all queued messages to the core."""
        while self._inbox:
            self._replica.core.receive(now, self._inbox.popleft())

    def clear(self) -> None:
        """Drop queued messages after the Raft core is replaced."""
        self._inbox.clear()

    def forget(self, link: Link) -> None:
        """Drop the routes over a closed connection."""
        for server_id in [s for s, route in self._routes.items() if route is link]:
            del self._routes[server_id]

    def send(self, messages: Sequence[Message]) -> None:
        """Send messages, dropping those that have no route."""
        if self._connections.peers is None:
            return
        for message in messages:
            link = self.route(message.to, counts=isinstance(message, TO_BE_COUNTED))
            if link is not None:
                link.send(message)

    def route(self, server_id: ServerId, *, counts: bool = True) -> Link | None:
        """Return the connection on which to send to a server, or None if there is none.

        The member's newest connection is preferred to the one on which its last message came.

        ``counts`` means that the reply would be a vote or an acknowledgement. Then also return None
        if the server has another database than its registered one, or a release that is too old for
        the zone, since that reply would be ignored.
        """
        member = self._replica.core.configuration.get(server_id)
        peers = self._connections.peers
        link = None
        if member is not None and peers is not None:
            link = peers.link(member.name)
            if counts and link is not None and not self._may_follow(link, member):
                return None
        return link or self._routes.get(server_id)

    def _may_follow(self, link: Link, member: Member) -> bool:
        """Return True if the peer at ``link`` may vote and acknowledge entries as ``member``.

        It must have the member's server ID and, for a voter, its registered database. Its data must
        not be refused, and its release must support the zone's level (the version of its stored
        formats).
        """
        hello = link.hello
        level = self._replica.core.configuration.level
        is_current = level == levels.FIRST or (
            hello is not None and levels.supported(hello.supports) >= level
        )
        return is_current and is_bound(link, member)
