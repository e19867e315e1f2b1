"""Handles the events of the peer port: handshakes, frames, snapshots and lost connections.

The *lineage* check verifies that a server's database belongs to this zone, and has lost nothing
that it acknowledged.
"""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress

from oned.base.errors import PeerError, StorageError
from oned.fitness.reports import FitnessReport
from oned.model import activation
from oned.model.tables import levels
from oned.node import address_conflicts
from oned.node.admission import Admission, not_a_member
from oned.node.adoption import Adoption
from oned.node.call_channel import CallChannel
from oned.node.client_channel import ClientChannel
from oned.node.connections import Connections
from oned.node.corruption import CorruptionCheck
from oned.node.fitness.exchange import Exchange
from oned.node.lineage import Lineage, Refusal
from oned.node.mailbox import Mailbox
from oned.node.membership import Membership
from oned.node.removal import Removal
from oned.node.replica import Replica
from oned.node.sample_channel import SampleChannel
from oned.node.server_status import ServerStatus
from oned.node.settings import Settings
from oned.node.snapshots import Snapshots
from oned.node.steps import Steps
from oned.node.transport import codec
from oned.node.transport.codec import (
    Adopt,
    CallAck,
    CallCancel,
    CallChunk,
    ClientConnections,
    DigestReply,
    DigestRequest,
    DigestVerdict,
    Frame,
    Hello,
    Remembered,
    SampleData,
)
from oned.node.transport.links import Link
from oned.node.transport.peers import Untold
from oned.raft.timing import Options
from oned.raft.types import Configuration, ServerId

_NOT_CONNECTED = (None, ())


class PeerHandler:
    """Exchanges handshakes, and dispatches frames to the parts of the node.

    It is the ``PeerEvents`` of ``oned.node.transport.peers``.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        steps: Steps,
        connections: Connections,
        *,
        settings: Settings,
        mailbox: Mailbox,
        admission: Admission,
        adoption: Adoption,
        lineage: Lineage,
        membership: Membership,
        removal: Removal,
        corruption: CorruptionCheck,
        snapshots: Snapshots,
        samples: SampleChannel,
        calls: CallChannel,
        clients: ClientChannel,
        fitness: Exchange,
        database_failed: Callable[[StorageError], None],
    ) -> None:
        self._replica = replica
        self._status = status
        self._steps = steps
        self._connections = connections
        self._settings = settings
        self._now = steps.now
        self._mailbox = mailbox
        self._admission = admission
        self._adoption = adoption
        self._lineage = lineage
        self._membership = membership
        self._removal = removal
        self._corruption = corruption
        self._snapshots = snapshots
        self._samples = samples
        self._calls = calls
        self._clients = clients
        self._fitness = fitness
        self._database_failed = database_failed
        self._reached: tuple[Configuration | None, tuple[bytes, ...]] = _NOT_CONNECTED

    # --- incoming events ----------------------------------------------------------

    def hello(self, name: str) -> Hello:
        """Build this server's handshake for the peer ``name``."""
        state = self._replica.store.state
        lineage = self._lineage
        return Hello(
            protocol=codec.PROTOCOL,
            zone_uuid=state.zone_uuid,
            server_id=state.server_id,
            disk=state.disk,
            initialised=state.initialised,
            supports=(*codec.SUPPORTS, *levels.supports(self._settings.latest_level)),
            history=lineage.history,
            holds=lineage.holdings(),
            remembers=self.remembers(name),
            proofs=self._admission.prove(name),
            addresses=self._addresses(name),
        )

    def _members(self) -> Configuration:
        """Return the Raft configuration, with any newer addresses from ``oned move``."""
        return self._settings.relocated(self._replica.core.configuration)

    def _addresses(self, peer: str) -> address_conflicts.Addresses:
        """Return the configured addresses of this server and ``peer``, which handshakes compare.

        The result is empty while this server's database is not the one registered for it.
        """
        disk = self._replica.store.state.disk
        return address_conflicts.believed(
            self._members(), own=self._settings.name, disk=disk, peer=peer
        )

    def remembers(self, name: str) -> Remembered | None:
        """Return the highest log position that a peer has acknowledged; None if unknown."""
        return self._lineage.remembers(name)

    def is_listed(self, name: str) -> bool:
        """Return True if the Raft configuration lists the name, or is still empty."""
        return self._admission.is_listed(name)

    def link_opened(self, link: Link) -> None:
        """Validate a peer's first or updated handshake, and pass it to the node's parts.

        Raises:
            PeerError: the peer is not a member, disagrees about an address, or has connected with a
                release that is too old for the zone.
        """
        if not self._admission.admits(link) and self._is_inactive_copy():
            # The original's servers would stop if they saw this history.
            raise Untold("this server is an inactive copy of the zone")
        hello = self._admission.check(link)
        # Only once: an open connection must be able to deliver the entry that changes an address.
        if not link.is_located:
            if not set(hello.supports) >= codec.REQUIRED:
                raise Untold(f"{link.name} runs a release that is too old: stop it, and upgrade it")
            level = self._replica.store.state.level
            if link.is_incoming and levels.supported(hello.supports) < level:
                # A copy from before an upgrade does not fence itself. A member is dialled anyway.
                raise Untold(
                    f"{link.name} does not support zone level {level}: upgrade it. If that member"
                    " is upgraded already, this may be a copy of it"
                )
            if reason := address_conflicts.disagreement(
                self._addresses(link.name), hello.addresses
            ):
                raise Untold(reason)
            link.is_located = True
        self._check_peer(link)

    def _is_inactive_copy(self) -> bool:
        """Return True if this zone is a copy of another and not activated, or on a read error."""
        with suppress(StorageError):  # the store has reported it
            return activation.inactive_copy(self._replica.store) is not None
        return True

    def _check_peer(self, link: Link) -> None:
        """Run the lineage check on an admitted peer, and tell Raft that the peer is reachable.

        A member that has another database, or fails the check, also has its replication progress
        reset. The peer is sent this server's health report if it needs one. Does nothing while the
        database is unusable.
        """
        if self._status.trouble is not None:
            return
        self._check_lineage(link)
        self._membership.greeted(link)
        self._fitness.greeted(link)
        core = self._replica.core
        member = core.configuration.named(link.name)
        if member is not None:
            core.reachable(member.server_id)
        self._steps.schedule()

    def _check_lineage(self, link: Link) -> None:
        """Mark ``link`` as refused if the peer's database fails the lineage check.

        If this server's own database fails it, start recovery. A peer whose database was rolled
        back is sent a new handshake, so that it detects this too.
        """
        try:
            self._lineage.greeted(link)
        except StorageError as error:
            self._database_failed(error)
            return
        if link.refused == Refusal.ROLLED_BACK:
            link.send(self.hello(link.name))  # lets the peer detect its own rollback

    def link_closed(self, link: Link) -> None:
        """Drop a closed connection's routes and calls, and report a member to Raft as unreachable.

        If the peer closed it because this server was removed from the zone, record that.
        """
        self._removal.link_closed(link)
        self._mailbox.forget(link)
        self._calls.link_closed(link)
        core = self._replica.core
        member = core.configuration.named(link.name)
        if member is not None and not self._admission.is_predecessor(link):
            core.unreachable(member.server_id)
            self._steps.schedule()

    def peer_gone(self, name: str) -> None:
        """Tell Raft that a member seems dead. If it is the leader, an election starts early."""
        core = self._replica.core
        member = core.configuration.named(name)
        if member is not None:
            core.gone(self._now(), member.server_id)
            self._steps.schedule()

    def leader(self) -> str | None:
        """Return the name of the leader that this server follows, or None if it follows none."""
        core = self._replica.core
        member = None if core.is_leading else core.configuration.get(core.leader_id)
        return None if member is None else member.name

    def timers(self) -> Options:
        """Return Raft's timing options, such as the heartbeat interval and election timeout."""
        return self._settings.options

    def frame_received(self, link: Link, frame: Frame) -> None:
        """Dispatch a frame by its type. A Raft message is queued for the next step.

        Raft messages are dropped if the queue is full, or the sender or recipient is wrong. While
        the database is unusable, only adoptions, fitness reports, calls and the clients'
        connections are dispatched.
        """
        if isinstance(frame, Adopt):
            self._steps.spawn(self._adoption.received(link, frame))
        elif isinstance(frame, FitnessReport):
            self._fitness.received(link, frame)
        elif isinstance(frame, CallChunk | CallAck | CallCancel):
            self._calls.received(link, frame)
        elif isinstance(frame, ClientConnections):
            self._clients.received(link, frame)
        elif self._status.trouble is not None:
            return
        elif isinstance(frame, DigestRequest | DigestReply | DigestVerdict):
            self._corruption.received(link, frame)
        elif isinstance(frame, SampleData):
            self._samples.received(link, frame)
        elif (
            not isinstance(frame, Hello)
            and not self._mailbox.is_full
            and frame.to == self._replica.core.server_id
            and self._membership.may_speak(link, frame)
        ):
            self._lineage.heard(link, frame)
            self._mailbox.put(link, frame)
            self._steps.schedule()

    def snapshot_offset(self, name: str, checksum: str) -> int:
        """Return how many bytes of the snapshot with this checksum were already received.

        Raises:
            PeerError: the sender ``name`` is not an accepted member.
        """
        self._check_sender(name)
        return self._snapshots.offset(name, checksum)

    async def snapshot_received(
        self, name: str, headers: Mapping[str, str], offset: int, blocks: AsyncIterator[bytes]
    ) -> int:
        """Store and install a snapshot from the peer ``name``, and return the index reached.

        Raises:
            PeerError: the sender or the snapshot is refused, or the database is unusable.
        """
        if self._status.trouble is not None:
            raise PeerError("the database cannot be written")
        if headers.get("leader") != str(self._check_sender(name)):
            raise PeerError(f"{name} is not the leader that it names")
        return await self._snapshots.receive(name, headers, offset, blocks)

    def _check_sender(self, name: str) -> ServerId:
        """Return the server id of a snapshot's sender, from its handshake.

        Raises:
            PeerError: the peer is not connected, not a member, or refused.
        """
        link = self._connections.link(name)
        hello = self._admission.check(link)
        if link is not None and link.refused:
            raise PeerError(f"the data of {name} is not the zone's: {link.refused}")
        return hello.server_id

    # --- outgoing handshakes ------------------------------------------------------

    def begin_anew(self) -> None:
        """Drop queued messages and repeat all handshakes after the Raft core is replaced."""
        self._mailbox.clear()
        self._reached = _NOT_CONNECTED
        self.meet_again()

    def meet_again(self) -> None:
        """Repeat all handshakes and their checks after the database is replaced."""
        peers = self._connections.peers
        if peers is not None:
            peers.greet_again()
            for link in peers.greeted():
                if self._admission.admits(link):  # else ``reach_members`` closes it
                    self._check_peer(link)

    def tell_news(self, now: float) -> None:
        """Send all peers a new handshake with this server's log position, if an update is due."""
        peers = self._connections.peers
        if peers is not None and self._lineage.has_news(now):
            peers.greet_again()

    def reach_members(self) -> None:
        """Connect to all members, and disconnect non-members."""
        peers = self._connections.peers
        known = (self._members(), self._admission.keys)
        if peers is None or all(a is b for a, b in zip(known, self._reached, strict=True)):
            return
        self._reached = known
        peers.reach({m.name: m.peer_endpoint for m in known[0].members})
        for link in peers.greeted():
            if not self._admission.admits(link):
                peers.refuse(link, not_a_member(link.name))
