"""Applies the leader's ``Adopt`` frame, which assigns a server ID or discards foreign data.

Data is foreign if the leader does not accept it as the zone's: see ``lineage``.
"""

from collections.abc import Callable

import structlog

from oned.base.errors import ForeignDatabase, OnedError
from oned.model.tables import zone_history
from oned.node.group_commit import GroupCommit
from oned.node.lineage import Lineage
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus
from oned.node.transport.codec import Adopt
from oned.node.transport.links import Link
from oned.raft.types import HardState

_log = structlog.get_logger()


class Adoption:
    """Handles the leader's ``Adopt`` frame: see ``membership``.

    Args:
        restart: rebuilds the Raft core from the database.
        replace: moves the database aside and creates an empty one.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        *,
        commits: GroupCommit,
        lineage: Lineage,
        restart: Callable[[], None],
        replace: Callable[[ForeignDatabase], None],
    ) -> None:
        self._replica = replica
        self._status = status
        self._commits = commits
        self._lineage = lineage
        self._restart = restart
        self._replace = replace
        self._declined: Link | None = None

    async def received(self, link: Link, adopt: Adopt) -> None:
        """Store the server ID that the frame assigns, or discard the database if it says so.

        An outdated frame is ignored, as is one that does not come from the leader that it names. No
        ID is stored while the database is unusable. A failure to store it is logged as an error.
        """
        state = self._replica.store.state
        if link.hello is None or link.hello.server_id != adopt.leader:
            return
        if adopt.discard:
            self._discard(link, adopt)
            return
        if self._status.trouble is not None:
            return
        if adopt.term < self._replica.core.term or state.server_id == adopt.server_id:
            return
        try:
            await self._take(adopt)
        except OnedError as error:
            _log.error("cannot take the identity that the leader gives", error=str(error))
            return
        _log.info("adopted", server_id=adopt.server_id, term=adopt.term, leader=link.name)

    async def _take(self, adopt: Adopt) -> None:
        """Store the assigned zone UUID, server ID and vote, and rebuild the Raft core.

        Raises:
            ForeignDatabase: this database belongs to another zone.
        """
        store = self._replica.store
        if store.state.zone_uuid not in ("", adopt.zone_uuid):
            raise ForeignDatabase(f"this database is of zone {store.state.zone_uuid}")

        def work() -> None:
            """Write the zone UUID, the server ID and a vote for the leader to the database."""
            store.adopt(
                zone_uuid=adopt.zone_uuid,
                server_id=adopt.server_id,
                hard_state=HardState(adopt.term, adopt.leader),
            )

        with self._commits.pause():
            await self._commits.exclusively(work)
            self._restart()

    def _discard(self, link: Link, adopt: Adopt) -> None:
        """Start replacing the database with an empty one, because the leader rejects its data.

        The leader counts none of this server's acknowledgements, so the zone loses nothing. The
        database is kept if the frame is outdated, or if ``_may_join`` refuses the leader's history.
        """
        own = self._lineage.history
        if adopt.discard != self._replica.store.state.disk:
            return  # already replaced
        if own == adopt.history and adopt.term < self._replica.core.term:
            return
        if own != adopt.history and not self._may_join(link, own, adopt.history):
            if self._declined is not link:
                self._declined = link
                _log.error(
                    "the leader of another zone wants this server, which has a zone of its own:"
                    " move its database away to let it join",
                    leader=link.name,
                )
            return
        self._replace(ForeignDatabase(f"the data is not that of the zone which {link.name} leads"))

    def _may_join(self, link: Link, own: str, others: str) -> bool:
        """Return True if this server may discard its data to join the leader at ``link``.

        ``own`` is this server's history, and ``others`` is the leader's. The result is True if the
        leader's history descends from ``own``, and False in the reverse case. For unrelated
        histories, it is True if this server's configuration lists the leader as a voter, or does
        not list this server as one.
        """
        if zone_history.is_older(own, than=others):
            return True
        core = self._replica.core
        leader = core.configuration.named(link.name)
        leader_is_voter = leader is not None and leader.voter
        return not zone_history.is_older(others, than=own) and (
            leader_is_voter or core.server_id not in core.voters
        )
