"""Raises the zone's level once all members support the new one.

The level is the version of the stored formats: see ``oned.model.tables.levels``.
"""

import asyncio
from dataclasses import replace
from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import ProposalError
from oned.model import standby
from oned.model.tables import levels
from oned.node.connections import Connections
from oned.node.pending_proposals import PendingProposals, Propose
from oned.node.replica import Replica
from oned.node.settings import Settings
from oned.raft.types import Term
from oned.storage.bootstrap import raised

_RETRY_SECONDS = 1.0
"""Pause after a failed attempt, since each attempt blocks writes."""

_log = structlog.get_logger()


class Levels:
    """Tracks the levels that members support, and raises the zone's."""

    def __init__(
        self,
        replica: Replica,
        connections: Connections,
        settings: Settings,
        proposals: PendingProposals,
        propose: Propose,
    ) -> None:
        self._replica = replica
        self._connections = connections
        self._settings = settings
        self._proposals = proposals
        self._propose = propose
        self._retry_at = 0.0
        self._version = -1
        self._is_held = False
        self._tasks = Supervisor()

    def lagging(self, wanted: int) -> tuple[str, ...]:
        """Return the members that do not support a level, or are not connected."""
        known = {self._settings.name: self._settings.latest_level}
        for member in self._replica.core.configuration.members:
            link = self._connections.link(member.name)
            if member.name not in known:
                hello = None if link is None else link.hello
                known[member.name] = 0 if hello is None else levels.supported(hello.supports)
        return levels.lagging(known, wanted)

    @property
    def change(self) -> asyncio.Task[None] | None:
        """The attempt to raise the level, while there is one."""
        return self._tasks.get("raise")

    def reconcile(self) -> None:
        """On the leader, start raising the level if nothing prevents it."""
        if self.change is None and self._may_raise():
            self._tasks.spawn("zone level", self._raise_in(self._replica.core.term), key="raise")

    def _may_raise(self) -> bool:
        """Return True if all members support a higher level, and nothing blocks the change.

        It is blocked by an administrator's hold, a pending membership change, the pause after a
        failed attempt, and in a read-only standby zone.
        """
        store = self._replica.store
        latest = self._settings.latest_level
        if store.state.level >= latest or self._replica.core.change_pending:
            return False
        is_due = asyncio.get_running_loop().time() >= self._retry_at
        # A standby gets a new level only by copying the entry that raised its primary's.
        return is_due and not (self._held() or self.lagging(latest) or standby.is_read_only(store))

    def report(self, *, serves: bool) -> dict[str, Any]:
        """Return the level's section of ``/status``: see docs/reference/admin-api.md."""
        return {
            "zone": self._replica.store.state.level,
            "known": self._settings.latest_level,
            "held": self._held() if serves else None,
        }

    def _held(self) -> bool:
        """Return True if an administrator has pinned the level. Cached until its table changes."""
        store = self._replica.store
        version = store.table_versions["system_attributes"]
        if version != self._version:
            self._version = version
            self._is_held = levels.is_held(store)
        return self._is_held

    async def _raise_in(self, term: Term) -> None:
        """Wait for pending proposals, then propose the latest level in ``term``, if still allowed.

        A failed proposal is logged, and delays the next attempt.
        """
        # The change rewrites rows that calls write too, such as the default cluster. New calls wait
        # for this task, and it waits for the changes that are in flight.
        await self._proposals.wait_until_decided()
        core = self._replica.core
        latest = self._settings.latest_level
        if not (core.serving and self._may_raise()):
            return
        before = core.configuration
        change = raised(self._replica.store, latest, self._settings.config)
        # The configuration carries the level too, so that a leader knows which peers may receive
        # its log even before the entry is applied.
        configuration = replace(before, level=latest) if before.members else None
        try:
            await self._propose(change, term=term, configuration=configuration)
        except ProposalError as error:
            self._retry_at = asyncio.get_running_loop().time() + _RETRY_SECONDS
            _log.info("the zone's level is not raised yet", error=str(error))
        else:
            _log.info("the zone's level is raised", zone_level=latest)
