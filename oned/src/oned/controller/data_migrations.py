"""Runs data migrations on the leader.

A data migration converts stored rows, in batches, after an upgrade has raised the zone's level (the
version of its stored data). See ``oned.model.calls.data_migrations``.
"""

import asyncio
from functools import partial

import structlog

from oned.controller.tasks import Tasks
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import BATCH_ROWS, PROGRESS, DataMigration
from oned.model.calls.slices import Unfinished
from oned.resources.catalogue import DATA_MIGRATIONS
from oned.transactions.changes import Changes

PAUSE_SECONDS = 0.01
"""The pause between batches, which leaves time for API calls."""

WAIT_SECONDS = 0.5
"""How often a migration that must wait for its next row checks that row again."""

_log = structlog.get_logger()


class DataMigrator:
    """Commits one batch at a time.

    A data migration that fails is retried, and the others continue.
    """

    def __init__(self, changes: Changes, tasks: Tasks) -> None:
        self._changes = changes
        self._tasks = tasks
        self._turn = asyncio.Lock()

    def resume(self) -> None:
        """Start each unfinished data migration that is not running."""
        for progress in PROGRESS.find(self._changes.services.database.reader):
            if (task := f"data migration {progress.name}") not in self._tasks:
                name, _, done, total = progress
                _log.info("a data migration is running", migration=name, done=done, total=total)
                self._tasks.start(task, partial(self._run, name))

    async def _run(self, name: str) -> None:
        """Commit batches of a data migration until it is done, alternating with the others."""
        migration = DATA_MIGRATIONS[name]
        while not self._changes.read(migration.is_done):
            async with self._turn:
                has_advanced = await self._commit_batch(migration)
                await asyncio.sleep(PAUSE_SECONDS)
            if not has_advanced:
                await asyncio.sleep(WAIT_SECONDS)
        _log.info("a data migration is complete", migration=name)

    async def _commit_batch(self, migration: DataMigration) -> bool:
        """Convert and commit the next batch. Return False if no row can be converted now."""
        limit = 2 * BATCH_ROWS
        has_advanced = False

        def migrate(call: Call) -> None:
            """Convert one batch of rows, half as many after each conflict."""
            # Each conflict halves the batch, so that busy rows cannot starve it.
            nonlocal limit, has_advanced
            limit = max(limit // 2, 1)
            try:
                migration.advance(call, limit)
            except Unfinished:  # Waiting for a password's hash is no conflict.
                limit *= 2
                raise
            has_advanced = bool(call.changes)

        await self._changes.decide(migrate)
        return has_advanced
