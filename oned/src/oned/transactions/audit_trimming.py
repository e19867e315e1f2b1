"""Deletes audit records that exceed the configured age or total size.

The leader does this in small batches. Sizes are counted by share: a group, a user, and whether the
records are notes, which describe calls that changed nothing. A share loses its records of rights
last, so that who made a user an administrator outlasts routine changes.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

from oned.model.audit import rights, shares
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
"""The interval between searches for expired records."""

FILL = 0.9
"""A full trail is trimmed to this part of its size, so that it is not searched all the time."""

ROW_BYTES = 32
"""The estimated size of a record without its two text columns."""

_DETAILED_RECORDS = 250
"""The records in a step that parses their details."""

_ROWS = (
    "SELECT id, time, group_id, caller_id, is_note,"
    " length(CAST(objects AS BLOB)) + length(CAST(details AS BLOB)) + ?,"
    " CASE WHEN ? THEN details END"
    " FROM audit_records WHERE id > ? AND id <= ? ORDER BY id LIMIT ?"
)
_DELETE = rows.loose(RECORDS.name, "DELETE FROM audit_records WHERE id BETWEEN ? AND ?")


class Trimmer:
    """Counts the bytes of each share. Create a new instance after an error or a leader change."""

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._services = changes.services
        self._used: Counter[Share] = Counter()
        self._counted = 0
        self._aged_at: float | None = None

    async def trim(self, logged: int) -> None:
        """Delete the audit records that are too old, or that exceed the size limit.

        ``logged`` is the last ID that was written to the log file. Only lower IDs are deleted, so
        the newest record always stays: the next ID is derived from it. Age is checked once in
        ``AGE_SECONDS``, and only while the clock is trusted.
        """
        services = self._services
        async for batch in self._steps(self._counted, logged):
            for _, _, *share, size, _ in batch:
                self._used[tuple(share)] += size
        self._counted = logged
        settings = services.config.audit
        now = services.sources.now()
        size_limit = settings.size_mb << 20
        oldest = 0
        excess = Counter[Share]()
        if self._used.total() > size_limit:
            excess = shares.excess(self._used, int(size_limit * FILL))
        is_due = self._aged_at is None or now >= self._aged_at + AGE_SECONDS
        if is_due and settings.days and services.sources.is_sure():
            leaps = self._changes.read(Leaps)
            self._aged_at = now
            oldest = leaps.recorded(services.now() - settings.days * 86400)
        if excess or oldest:
            await self._delete(logged - 1, excess, oldest, spares_rights=bool(excess))
        if excess:
            await self._delete(logged - 1, excess, 0, spares_rights=False)

    async def _delete(
        self, last: int, excess: Counter[Share], oldest: int, *, spares_rights: bool
    ) -> None:
        """Delete the records up to the ID ``last`` that ``_choose`` selects, oldest first."""
        async for batch in self._steps(0, last, has_details=spares_rights):
            if ranges := self._choose(batch, excess, oldest):
                await self._changes.decide(trim_audit, ranges)
            if not (excess or oldest):
                break
        self._used = +self._used

    def _choose(self, batch: list[Any], excess: Counter[Share], oldest: int) -> list[list[int]]:
        """Return the inclusive ID ranges of the records in a batch that are to be deleted.

        These are the records from before the time ``oldest``, and those whose share has bytes in
        ``excess``, unless they come with details that show a change of rights. Their sizes are
        subtracted from ``excess`` and from the counted usage.
        """
        ranges: list[list[int]] = []
        is_adjacent = False
        for number, time, gid, uid, is_note, size, details in batch:
            share = gid, uid, is_note
            if time >= oldest and (
                share not in excess or (details and rights.are_changed(details))
            ):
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

    async def _steps(
        self, after: int, last: int, *, has_details: bool = False
    ) -> AsyncIterator[list[Any]]:
        """Yield the records with ``after < id <= last`` in batches, and sleep after each batch.

        A record is given as (ID, time, group ID, caller ID, is_note, size in bytes, details). The
        details are None without ``has_details``.
        """
        database = self._services.database
        limit = _DETAILED_RECORDS if has_details else STEP_RECORDS
        while batch := database.reader.rows(_ROWS, (ROW_BYTES, has_details, after, last, limit)):
            yield batch
            after = int(batch[-1][0] or 0)
            await asyncio.sleep(PAUSE_SECONDS)


def trim_audit(call: Call, ranges: list[list[int]]) -> None:
    """Set the call's change to delete the audit records in these inclusive ID ranges."""
    Draft(call).commit(*[_DELETE(*id_range) for id_range in ranges])
