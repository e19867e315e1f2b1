"""Admits only members of the zone to the peer port.

A peer's certificate gives its name. A name in the Raft configuration is admitted. Any other peer
needs a proof of membership, which is derived from a *member key*, a secret in the zone's tables:
see ``oned.model.tables.recognition``. An empty server has no list of members yet, and accepts data
from the first server with a certificate from its CA.
"""

from collections.abc import Callable
from contextlib import suppress

import structlog

from oned.base.background import Supervisor
from oned.base.errors import PeerError, ProposalError, StorageError
from oned.model.tables import recognition, zone_history
from oned.model.tables.entry import Change
from oned.node.pending_proposals import Propose
from oned.node.replica import Replica
from oned.node.transport.codec import Hello
from oned.node.transport.links import Link

_log = structlog.get_logger()


def not_a_member(name: str) -> str:
    """Return the reason for refusing a peer that is not a member.

    Peers compare this text, so it must not change.
    """
    return f"{name} is not a member of this zone"


class Admission:
    """Checks the membership of peers, and proves this server's.

    Args:
        name: this server's name.
        token: generates a random key.
    """

    def __init__(
        self, replica: Replica, propose: Propose, name: str, token: Callable[[int], str]
    ) -> None:
        self._replica = replica
        self._propose = propose
        self._name = name
        self._token = token
        self._version = -1
        self._keys: tuple[bytes, ...] = ()
        self._tasks = Supervisor()

    @property
    def keys(self) -> tuple[bytes, ...]:
        """The member keys in this server's tables, cached until those change."""
        version = self._replica.store.table_versions["system_attributes"]
        if version != self._version:
            # On a read error, keep the cached keys. The store has reported the error.
            with suppress(StorageError):
                self._keys = recognition.read(self._replica.store)
                self._version = version
        return self._keys

    def prove(self, name: str) -> tuple[bytes, ...]:
        """Return this server's proofs of membership for the peer ``name``."""
        return recognition.prove(self.keys, sender=self._name, receiver=name)

    def is_listed(self, name: str) -> bool:
        """Return True if the Raft configuration has a member called ``name``, or has no members
        yet.
        """
        configuration = self._replica.core.configuration
        return not configuration.members or configuration.named(name) is not None

    def admits(self, link: Link) -> bool:
        """Return True if the peer at ``link`` is a listed member or has proved its membership.

        A server without a member list admits every peer. A removed server whose name a newer member
        has taken is refused.
        """
        if self.is_listed(link.name):
            return not self.is_predecessor(link)
        proofs = () if link.hello is None else link.hello.proofs
        receiver = self._name
        return recognition.is_member(self.keys, proofs, sender=link.name, receiver=receiver)

    def is_predecessor(self, link: Link) -> bool:
        """Return True if the peer is a removed server whose name a newer member has taken.

        Such a peer has connected to us with data of this zone's history, and a lower server ID than
        the member's: IDs only grow within a history. The leader would mistake it for that member
        with another database, and demote the member.

        Outgoing connections are exempt, because the process at the member's address is the member.
        So a server that is added again with its old database is still accepted.
        """
        hello = link.hello
        member = self._replica.core.configuration.named(link.name)
        if hello is None or member is None or hello.server_id >= member.server_id:
            return False
        if not (link.is_incoming and hello.initialised):
            return False
        with suppress(StorageError):  # the store has reported it
            return hello.history == zone_history.of_log(self._replica.store)
        return True

    def check(self, link: Link | None) -> Hello:
        """Return the handshake of an admitted peer.

        Raises:
            PeerError: the peer is not a member, or has sent no handshake.
        """
        if link is None or link.hello is None:
            raise PeerError("it has not greeted")
        if not self.admits(link):
            raise PeerError(not_a_member(link.name))
        return link.hello

    def reconcile(self) -> None:
        """Start a task that creates a member key, if the zone has none. Only for the leader."""
        if not self.keys and not self._tasks.count:
            self._tasks.spawn("member key", self._begin())

    async def _begin(self) -> None:
        """Propose the zone's first member key. A failed proposal is only logged."""
        try:
            first = recognition.renewed((), self._token(recognition.KEY_BYTES))
            await self._propose(Change(first), term=self._replica.core.term)
        except ProposalError as error:
            _log.info("the zone has no member key yet", error=str(error))  # the next step retries
