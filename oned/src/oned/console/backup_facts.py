"""Reads what the console needs to know about the backups of many VMs, without parsing their XML.

Nothing here checks permissions: pass only IDs of objects that the user may see.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from oned.console.viewer import Viewer
from oned.model.calls.call import Call
from oned.model.pools import objects
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources.images.model import Image, State
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES, ScheduledAction
from oned.transactions.fair_scheduling import pause

_NAMES = BodyFields(Vm.KIND, "UNAME", "NAME")
_JOB = BodyPath(Vm.KIND, "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID")
_IMAGE_IDS = BodyPath(Vm.KIND, "BACKUPS/BACKUP_IDS/ID")
_IMAGE = BodyFields(Image.KIND, "REGTIME", "SOURCE", "STATE")
_INCREMENT_DATES = BodyPath(Image.KIND, "BACKUP_INCREMENTS/INCREMENT/DATE")


class VmFacts(NamedTuple):
    """A VM's name and owner, the ID of its backup job or -1, and the IDs of its backup images."""

    name: str
    owner: str
    job: int
    images: tuple[int, ...]


def of_vm(body: str) -> VmFacts:
    """Extract the facts from a VM's stored XML."""
    owner, name = _NAMES.read(body)
    return VmFacts(name, owner, _JOB.number(body), tuple(map(int, _IMAGE_IDS.texts(body))))


async def of_vms(
    viewer: Viewer, ids: Iterable[int], cached: dict[int, VmFacts]
) -> dict[int, VmFacts]:
    """Return the facts of the existing VMs among ``ids``, and add missing ones to ``cached``."""
    facts = {}
    for oid in ids:
        if oid in cached:
            facts[oid] = cached[oid]
        elif stored := objects.read_body(viewer.services.database.reader, Vm.KIND, oid):
            facts[oid] = cached[oid] = of_vm(stored[1])
            await pause()
    return facts


def restore_point(body: str) -> int:
    """Return the latest time to which a backup image can be restored, given its stored XML.

    Returns 0 if the backup is unfinished, damaged or being deleted.
    """
    created, source, state = _IMAGE.read(body)
    if not source or state not in (State.READY, State.LOCKED):
        return 0
    return max(map(int, _INCREMENT_DATES.texts(body)), default=int(created))


def pending_schedules(call: Call, job: BackupJob) -> list[ScheduledAction]:
    """Return the scheduled actions that will start a run of ``job``."""
    actions = [] if job.read_only else JOB_SCHEDULES.find(call.reader, vm=job.oid)
    return [action for action in actions if action.is_pending]


def next_run(call: Call, job: BackupJob) -> int | None:
    """Return the time of a job's next scheduled run, or None if it has none."""
    return min((action.time for action in pending_schedules(call, job)), default=None)
