"""The leader's management of members and their disks.

A voter's membership is bound to its disk. A server that reports another disk has lost its votes and
its log, so the leader

1. demotes it to a learner, and waits for that to commit, after which nothing relies on the server's
   earlier promises;
2. adopts it: sends it its ID, and a term in which it counts as having voted for this leader;
3. sends it the log or a snapshot, and
4. promotes it to a voter when it has caught up.

A newly added server starts at step 2. No progress is stored: each pass starts from the
configuration and the peers' handshakes.

A peer is *refused* if its data does not belong to this zone or was rolled back: see ``lineage``.
"""

from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import ProposalError
from oned.model.tables.entry import Change
from oned.node.admission import Admission
from oned.node.connections import Connections, is_bound
from oned.node.lineage import Lineage
from oned.node.pending_proposals import Propose
from oned.node.replica import Replica
from oned.node.transport.codec import Adopt
from oned.node.transport.links import Link
from oned.raft.messages import COUNTED, Message
from oned.raft.types import NO_SERVER, Configuration, Member, ServerId

CAUGHT_UP_ENTRIES = 64
"""A learner is promoted once it is at most this many entries behind."""

ADOPT_SECONDS = 0.5
"""Interval at which ``Adopt`` is resent until the server uses its new id."""

_log = structlog.get_logger()


class Membership:
    """Adopts, promotes and demotes members, and validates the senders of messages."""

    def __init__(
        self,
        replica: Replica,
        connections: Connections,
        *,
        admission: Admission,
        lineage: Lineage,
        propose: Propose,
    ) -> None:
        self._replica = replica
        self._connections = connections
        self._admission = admission
        self._lineage = lineage
        self._replicate = propose
        self._told: dict[str, tuple[Link, float]] = {}
        self._tasks = Supervisor()

    # --- as any server -------------------------------------------------------------

    def may_speak(self, link: Link, message: Message) -> bool:
        """Return True if a Raft message that arrived on ``link`` may be passed to the Raft core.

        The peer must be the sender that the message names, and must not be refused. A sender that
        is not in our configuration must have proved its membership: see ``admission``. A voter with
        an unregistered disk may have been promoted and elected while we were away, so its requests
        are accepted, but not its votes or acknowledgements.
        """
        if link.refused:
            return False
        member = self._replica.core.configuration.get(message.sender)
        if member is None or not isinstance(message, COUNTED):
            named = self._admission.admits(link) if member is None else member.name == link.name
            return named and link.hello is not None and link.hello.server_id == message.sender
        # An older connection may still deliver acknowledgements from the previous disk.
        newest = self._connections.link(member.name)
        is_newest_bound = newest is None or newest is link or is_bound(newest, member)
        return member.name == link.name and is_bound(link, member) and is_newest_bound

    # --- as the leader -------------------------------------------------------------

    def greeted(self, link: Link) -> None:
        """Reset a member's replication progress if its handshake no longer matches its
        registration.

        That is so if it has another disk or server ID, or is refused. This cannot wait for its
        demotion: until then, lost acknowledgements would count towards commits and promotions.
        """
        member = self._replica.core.configuration.named(link.name)
        if member is not None and not is_bound(link, member):
            self._replica.core.forget_progress(member.server_id)

    def reconcile(self, now: float) -> None:
        """Demote, adopt or promote each connected member that needs it. Only for the leader.

        At most one configuration change is proposed at a time.
        """
        core = self._replica.core
        configuration = core.configuration
        for member in configuration.members:
            if member.server_id == core.server_id:
                continue
            link = self._connections.link(member.name)
            hello = None if link is None else link.hello
            if link is None or hello is None:
                continue
            if member.voter:
                if member.disk and hello.disk != member.disk:
                    self._propose(configuration.demoted(member.server_id), "lost disk", member)
                elif link.refused:
                    self._adopt(link, member, now)
            elif link.refused or hello.server_id != member.server_id:
                self._adopt(link, member, now)
            elif hello.initialised and core.caught_up(member.server_id, CAUGHT_UP_ENTRIES):
                self._propose(
                    configuration.promoted(member.server_id, hello.disk), "caught up", member
                )

    def _adopt(self, link: Link, member: Member, now: float) -> None:
        """Send a member an ``Adopt`` frame with its server ID, at most every ``ADOPT_SECONDS``.

        If its data is refused, the frame tells it to discard its database. Nothing is sent while a
        configuration change is uncommitted.
        """
        core = self._replica.core
        hello = link.hello
        assert hello is not None
        if core.change_pending:
            return
        last_sent = self._told.get(member.name)
        if last_sent is not None and last_sent[0] is link and now < last_sent[1] + ADOPT_SECONDS:
            return
        self._told[member.name] = (link, now)
        link.send(
            Adopt(
                zone_uuid=self._replica.store.state.zone_uuid,
                server_id=member.server_id,
                term=core.term,
                leader=core.server_id,
                history=self._lineage.history,
                discard=hello.disk if link.refused else "",
            )
        )

    def _propose(self, configuration: Configuration, why: str, member: Member) -> None:
        """Start a task that proposes ``configuration``, unless another change is in progress.

        ``why`` and ``member`` are only logged.
        """
        if self._replica.core.change_pending or self._tasks.count:
            return
        _log.info("member changes", member=member.name, server_id=member.server_id, reason=why)
        self._tasks.spawn("member change", self._change_to(configuration))

    async def _change_to(self, configuration: Configuration) -> None:
        """Propose ``configuration``, and wait for the outcome. A failure is only logged."""
        try:
            term = self._replica.core.term
            await self._replicate(Change(), term=term, configuration=configuration)
        except ProposalError as error:
            # The next pass starts from the current state, whatever the outcome.
            _log.info("member change not confirmed", error=str(error))

    def report(self, now: float) -> list[dict[str, Any]]:
        """Return the members for ``/status``. Only a leader knows their progress."""
        core = self._replica.core
        return [
            {
                "id": member.server_id,
                "name": member.name,
                "endpoint": member.endpoint,
                "peer_endpoint": member.peer_endpoint,
                "voter": member.voter,
                "refused": self.refused(member),
                **self._progress(member.server_id, now),
            }
            for member in core.configuration.members
        ]

    def refused(self, member: Member) -> str | None:
        """Return the reason why the member's data is refused, if it is."""
        link = self._connections.link(member.name)
        return None if link is None else link.refused or None

    def _progress(self, server_id: ServerId, now: float) -> dict[str, Any]:
        """Return a member's match index, lag and seconds since its last reply, for ``/status``.

        Unknown values are None, as all of them are unless this server leads.
        """
        core = self._replica.core
        unknown = {"match": None, "lag": None, "last_contact_seconds": None}
        if core.leadership is None or core.server_id == NO_SERVER:
            return unknown
        last = core.log.last_index
        if server_id == core.server_id:
            return {"match": last, "lag": 0, "last_contact_seconds": 0.0}
        progress = core.leadership.progress.get(server_id)
        if progress is None:
            return unknown
        last_reply = progress.last_reply
        return {
            "match": progress.match,
            "lag": last - progress.match,
            "last_contact_seconds": None if last_reply is None else round(now - last_reply, 3),
        }
