"""Finds the schedules that run with a user's rights, and so stop when the account does."""

from typing import Any, cast

from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.model.tables.table import Table
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES, OWNER, SCHEDULES, ScheduledAction
from oned.transactions.fair_scheduling import pause

_BATCH = 500
"""The most scheduled actions that are read before other calls may run."""


async def describe(viewer: Viewer, uid: int) -> list[str]:
    """Return sentences that name the backup jobs and VMs whose schedules run as the user ``uid``.

    Objects that the viewer may not see are left out.
    """
    of_jobs = await _pending(viewer, JOB_SCHEDULES, BackupJob.KIND.table, uid)
    of_vms = await _pending(viewer, SCHEDULES, Vm.KIND.table, uid)
    backups = [action for action in of_vms if action.action == BACKUP]
    others = [action for action in of_vms if action.action != BACKUP]
    sentences = []
    for noun, actions, sentence in (
        ("backupjob", of_jobs, "These backup jobs stop: {}. Change their owner to keep them."),
        ("vm", backups, "Scheduled backups stop on {}. Replace them with your own to keep them."),
        ("vm", others, "Scheduled actions other than backups stop on {}."),
    ):
        if names := await Names(viewer).summary(noun, {action.vm for action in actions}):
            sentences.append(sentence.format(names))
    return sentences


async def _pending(
    viewer: Viewer, table: Table[ScheduledAction], pool: str, uid: int
) -> list[ScheduledAction]:
    """Return the pending actions in ``table`` that run as ``uid``.

    ``pool`` is the table of their VMs or jobs, whose owner runs the actions without an author.
    """
    sql = (
        f"SELECT (SELECT uid FROM {pool} WHERE oid = vm), {', '.join(table.columns)}"  # noqa: S608
        f" FROM {table.name} WHERE (vm, id) > (?, ?) ORDER BY vm, id LIMIT {_BATCH}"
    )
    pending = []
    last_key = (-1, -1)
    while rows := viewer.services.database.reader.rows(sql, last_key):
        for owner, *values in cast("list[Any]", rows):
            action = ScheduledAction(*values)
            last_key = (action.vm, action.id)
            if action.is_pending and uid == (owner if action.uid == OWNER else action.uid):
                pending.append(action)
        await pause()
    return pending
