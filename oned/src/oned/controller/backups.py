"""Starts queued backups. The queue is in the tables, so the next leader continues it."""

import asyncio

from oned.resources.backups.job_runs import members
from oned.resources.vms.backups import moves
from oned.resources.vms.backups.queue_order import Turns
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.methods import backup_queue
from oned.transactions.changes import Changes

PAUSE_SECONDS = 0.25
"""The minimum interval between checks of the queue, since every change of any VM triggers one."""


class BackupQueue:
    """Starts queued backups, and moves VMs into and out of backup jobs, during one term."""

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._services = changes.services
        self._turns = Turns()
        self._is_empty = False
        self._has_changed = asyncio.Event()
        self._has_moves = asyncio.Event()

    def rows_changed(self) -> None:
        """Wake ``run`` to check the queue of backups again."""
        self._has_changed.set()

    def moves_changed(self) -> None:
        """Wake ``move_vms``, because the queue of VMs that join or leave a backup job has
        changed.
        """
        self._has_moves.set()

    def zone_changed(self) -> None:
        """Wake the loop that starts backups, unless the queue is empty.

        Called when a VM, a backup job or a host's fencing state has changed, which may unblock a
        backup.
        """
        if not self._is_empty:
            self._has_changed.set()

    async def move_vms(self) -> None:
        """Apply the queued moves of VMs into and out of backup jobs in batches, until cancelled."""
        while True:
            self._has_moves.clear()
            if not moves.MOVES.find(self._services.database.reader, limit=1):
                await self._has_moves.wait()
            elif self._services.zone_disabled:
                await asyncio.sleep(PAUSE_SECONDS)
            else:
                await self._changes.decide(moves.advance)

    async def run(self) -> None:
        """Start each queued backup when it is its turn, until cancelled.

        It also queues the next VMs of the jobs that cover all. A disabled zone does neither.
        """
        while True:
            self._has_changed.clear()
            reader = self._services.database.reader
            due = members.FOR_ALL.find(reader, has_room=1, limit=1)
            self._is_empty = not BACKUPS.find(reader, limit=1)
            if self._services.zone_disabled:
                self._has_changed.set()
            else:
                for row in due:
                    await self._changes.decide(members.advance, row.job)
                oid = None if self._is_empty else self._changes.read(self._turns.next_vm)
                if oid is not None:
                    await self._changes.decide(backup_queue.visit, oid)
                if due or oid is not None:
                    await asyncio.sleep(0)
                    continue
            await asyncio.sleep(PAUSE_SECONDS)
            await self._has_changed.wait()
