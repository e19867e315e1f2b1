"""Raises the zone's level once all members support the new one.

The level is the version of the stored formats: see ``oned.model.tables.levels``.

A zone below the floor is closed until its level is raised (``oned.conversion``), so a majority is
enough for that, and a hold does not count. But it cannot be undone. While a connected member runs a
release that still serves such a zone, the level stays, and that member is made the leader.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import ProposalError
from oned.conversion import gate
from oned.model import standby
from oned.model.tables import levels
from oned.node.connections import Connections
from oned.node.pending_proposals import PendingProposals, Propose
from oned.node.replica import Replica
from oned.node.settings import Settings
from oned.raft.types import Member, ServerId, Term
from oned.storage.bootstrap import raised
lazy from oned.conversion import seeds

_RETRY_SECONDS = 1.0
"""Pause after a failed attempt, since each attempt blocks writes."""

ABSENT_SECONDS = 5.0
"""How long a conversion waits for members that are not connected, and may run an older release."""

_log = structlog.get_logger()


class Levels:
    """Tracks the levels that members support, and raises the zone's."""

    def __init__(
        self,
        replica: Replica,
        connections: Connections,
        settings: Settings,
        proposals: PendingProposals,
        *,
        propose: Propose,
        transfer: Callable[[ServerId], Awaitable[bool]],
    ) -> None:
        self._replica = replica
        self._connections = connections
        self._settings = settings
        self._proposals = proposals
        self._propose = propose
        self._transfer = transfer
        self._unopposed: tuple[Term, float] | None = None
        """The term and time since which this leader could have raised the zone to the floor."""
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
        """On the leader, start raising the level if nothing prevents it.

        The leader of a closed zone instead hands over to a voter whose release can serve it.
        """
        if self._tasks.count or _now() < self._retry_at:
            return
        if self._next_level():
            self._tasks.spawn("zone level", self._raise_in(self._replica.core.term), key="raise")
        elif voters := [member for member in self._older_members() if member.voter]:
            self._tasks.spawn("zone level", self._hand_over(voters))

    def obstacle(self) -> str:
        """Say which servers keep a zone below the floor from being converted; "" if none does."""
        if self._replica.store.state.level >= levels.FLOOR:
            return ""
        if older := self._older_members():
            names = ", ".join(member.name for member in older)
            return f"That cannot be undone, so it waits until these are upgraded too: {names}"
        absent = self.lagging(levels.FLOOR)
        voters = [each.name for each in self._replica.core.configuration.members if each.voter]
        if voters and 2 * len(set(voters).difference(absent)) <= len(voters):
            return (
                f"It waits for a majority. Start or upgrade {', '.join(absent)}: from a release"
                " before 0.7, all servers are stopped and upgraded together"
            )
        return ""

    def _older_members(self) -> list[Member]:
        """Return the connected members that would serve this zone below the floor."""
        if self._replica.store.state.level >= levels.FLOOR:
            return []
        return [
            member
            for member in self._replica.core.configuration.members
            if (link := self._connections.link(member.name))
            and link.hello
            and not (link.refused or levels.CONVERTS in link.hello.supports)
        ]

    def _next_level(self) -> int | None:
        """Return the level to which the zone can be raised now, or None.

        Nothing is raised during a change of membership, or in a read-only zone. Above the floor,
        all members must support the level, it must not be held, and the zone must be open.
        """
        store = self._replica.store
        latest = self._settings.latest_level
        if store.state.level >= latest or self._replica.core.change_pending:
            return None
        # A standby gets a new level only by copying the entry that raised its primary's.
        if store.state.level < levels.FLOOR:
            return levels.FLOOR if self._may_convert() and not standby.is_read_only(store) else None
        is_blocked = self._held() or self.lagging(latest) or standby.is_read_only(store)
        return None if is_blocked or gate.is_closed(store) else latest

    def _may_convert(self) -> bool:
        """Return True if no member objects to the floor, and absent ones have had time to."""
        term = self._replica.core.term
        if self.obstacle():
            self._unopposed = None
            return False
        if self._unopposed is None or self._unopposed[0] != term:
            self._unopposed = term, _now()
        return not self.lagging(levels.FLOOR) or _now() >= self._unopposed[1] + ABSENT_SECONDS

    async def _hand_over(self, voters: list[Member]) -> None:
        """Transfer leadership to the first of ``voters`` that takes it."""
        for voter in voters:
            if await self._transfer(voter.server_id):
                _log.warning("a server of an earlier release leads the zone", leader=voter.name)
                break
        self._retry_at = _now() + _RETRY_SECONDS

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
        """Wait for pending proposals, then propose the next level in ``term``, if still allowed.

        A failed proposal is logged, and delays the next attempt.
        """
        # The change rewrites rows that calls write too, such as the default cluster. New calls wait
        # for this task, and it waits for the changes that are in flight.
        await self._proposals.wait_until_decided()
        core = self._replica.core
        if not (core.serving and (level := self._next_level())):
            return
        before = core.configuration
        store = self._replica.store
        if level == levels.FLOOR:
            change = seeds.raised(store, self._settings.config)
        else:
            change = raised(store, level)
        # The configuration carries the level too, so that a leader knows which peers may receive
        # its log even before the entry is applied.
        configuration = replace(before, level=level) if before.members else None
        try:
            await self._propose(change, term=term, configuration=configuration)
        except ProposalError as error:
            self._retry_at = _now() + _RETRY_SECONDS
            _log.info("the zone's level is not raised yet", error=str(error))
        else:
            _log.info("the zone's level is raised", zone_level=level)


def _now() -> float:
    return asyncio.get_running_loop().time()
