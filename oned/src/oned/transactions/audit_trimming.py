"""Keeps the audit trail within its age and size. The leader does this in short steps."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

from oned.model.audit import shares
from oned.model.audit.records import RECORDS
from oned.model.audit.shares import Share
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.leaps import Leaps
from oned.model.tables import rows
from oned.transactions.changes import Changes

STEP_RECORDS = 2000
PAUSE_SECONDS = 0.005
AGE_SECONDS = 3600
"""How often old records are looked for."""

FILL = 0.9
"""A full trail is trimmed to this part of its size, so that it is not searched all the time."""

ROW_BYTES = 32
"""What a record takes besides its two texts."""

_ROWS = (
    "SELECT id, time, group_id, caller_id, is_note,"
    " length(CAST(objects AS BLOB)) + length(CAST(details AS BLOB)) + ?"
    " FROM audit_records WHERE id > ? AND id <= ? ORDER BY id LIMIT ?"
)
_DELETE = rows.loose(RECORDS.name, "DELETE FROM audit_records WHERE id BETWEEN ? AND ?")


class Trimmer:
    """Knows how much each share has. Replace it after an error, or a change of the leader."""

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._services = changes.services
        self._used: Counter[Share] = Counter()
        self._counted = 0
        self._aged_at: float | None = None

    async def trim(self, logged: int) -> None:
        """Delete what is too much or too old, among the records before the ID ``logged``.

        The last record always stays, since the next one's ID follows from it.
        """
        services = self._services
        async for step in self._steps(self._counted, logged):
            for _, _, *share, size in step:
                self._used[tuple(share)] += size
        self._counted = logged
        settings = services.config.audit
        now = services.sources.now()
        room = settings.size_mb << 20
        oldest = 0
        excess = Counter[Share]()
        if self._used.total() > room:
            excess = shares.excess(self._used, int(room * FILL))
        is_due = self._aged_at is None or now >= self._aged_at + AGE_SECONDS
        if is_due and settings.days and services.sources.is_sure():
            leaps = self._changes.read(Leaps)
            self._aged_at = now
            oldest = leaps.recorded(services.now() - settings.days * 86400)
        if excess or oldest:
            async for step in self._steps(0, logged - 1):
                if ranges := self._choose(step, excess, oldest):
                    await self._changes.decide(trim_audit, ranges)
                if not (excess or oldest):
                    break
            self._used = +self._used

    def _choose(self, step: list[Any], excess: Counter[Share], oldest: int) -> list[list[int]]:
        """Return the ranges of IDs to delete, and take their sizes off the accounts."""
        ranges: list[list[int]] = []
        is_adjacent = False
        for number, time, gid, uid, is_note, size in step:
            share = gid, uid, is_note
            if time >= oldest and share not in excess:
                is_adjacent = False
                continue
            if not is_adjacent:
                ranges.append([number, number])
            ranges[-1][1], is_adjacent = number, True
            self._used[share] -= size
            excess[share] -= size
            if excess[share] <= 0:
                del excess[share]
        return ranges

    async def _steps(self, after: int, last: int) -> AsyncIterator[list[Any]]:
        database = self._services.database
        while step := database.reader.rows(_ROWS, (ROW_BYTES, after, last, STEP_RECORDS)):
            yield step
            after = int(step[-1][0] or 0)
            await asyncio.sleep(PAUSE_SECONDS)


def trim_audit(call: Call, ranges: list[list[int]]) -> None:
    Draft(call).commit(*[_DELETE(*each) for each in ranges])
