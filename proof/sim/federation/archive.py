"""Stands in for the archive and its reader: a standby's leader reads its primary's ledger."""

import asyncio
import zlib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from oned.agent.protocol import Query, Result
from oned.base.errors import OnedError, Rejected
from oned.model import standby
from oned.model.calls.failures import Failure
from oned.model.tables import entry
from oned.model.tables.orders import Target
from oned.node import Node
from oned.resources.zone.standby import following
from oned.resources.zone.standby.following import Archived
from oned.resources.zone.standby.queries import ArchiveState
from oned.storage.store import BOOTSTRAP_INDEX
from oned.transactions.changes import Changes
from proof.sim.ledger import Ledger

POLL_SECONDS = 0.3
BATCH_ENTRIES = 8


@dataclass(slots=True)
class Archive:
    """What a primary has uploaded.

    Attributes:
        stuck_at: the last entry that it could upload; None while its uploads work.
    """

    ledger: Ledger
    stuck_at: int | None = None

    @property
    def end(self) -> int:
        return self.stuck_at or self.ledger.last_committed

    def position(self) -> standby.Standby:
        """Return that of a standby which begins at the archive's end."""
        term, _ = self.ledger.committed.get(self.end, (0, 0))
        return standby.Standby(history="simulated", index=self.end, term=term)

    def read(self, after: int) -> list[Archived]:
        found = []
        for index in range(after + 1, min(after + BATCH_ENTRIES, self.end) + 1):
            data = self.ledger.data[index - BOOTSTRAP_INDEX - 1]
            statements = entry.decode(data).statements if data else ()
            term, _ = self.ledger.committed[index]
            found.append(Archived(index, term, zlib.crc32(data), 0, statements))
        return found


class Follower:
    """One server's part. It answers ``standby.ARCHIVE_QUERY``, also in a primary."""

    def __init__(self, node: Node, changes: Changes, followed: Archive | None) -> None:
        self._node, self._changes, self._archive = node, changes, followed
        self._ask_host, changes.ask = changes.ask, self._ask
        self._task = asyncio.create_task(self._run(followed)) if followed else None

    async def _ask(self, target: Target, query: Query, uid: int) -> Result:
        if query["query"] != standby.ARCHIVE_QUERY:
            return await self._ask_host(target, query, uid)
        position = standby.read(self._node.reader)
        is_behind = bool(position and self._archive and position.index < self._archive.end)
        return Result(outcome="done", details=dict(ArchiveState(error="", is_behind=is_behind)))

    async def _run(self, archive: Archive) -> None:
        while position := standby.read(self._node.reader):
            entries = archive.read(position.index) if self._node.leads() else []
            if entries:
                with suppress(OnedError, Failure):
                    await self._apply(position, entries)
            await asyncio.sleep(0.01 if len(entries) == BATCH_ENTRIES else POLL_SECONDS)

    async def _apply(self, position: standby.Standby, entries: Sequence[Archived]) -> None:
        try:
            await self._changes.decide(following.apply_archived, position, entries)
        except Rejected:  # The log has the entries that a constraint rejected on the primary, too.
            first = entries[0] if len(entries) > 1 else entries[0]._replace(statements=())
            await self._apply(position, [first])
