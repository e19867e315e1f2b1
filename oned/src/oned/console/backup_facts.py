"""Reads what the console needs to know about the backups of many VMs, without parsing their XML.

Nothing here checks permissions: pass only IDs of objects that the user may see.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from oned.console.viewer import Viewer
from oned.model import vm_states
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.pools import objects
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources.images.model import Image, State
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES, ScheduledAction
from oned.transactions.fair_scheduling import pause

_HEAD = BodyFields(
    Vm.KIND, "ID", "UID", "GID", "UNAME", "NAME", "PERMISSIONS", "STATE", "LCM_STATE", "LOCK"
)
_JOB = BodyPath(Vm.KIND, "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID")
_IMAGE_IDS = BodyPath(Vm.KIND, "BACKUPS/BACKUP_IDS/ID")
_IMAGE = BodyFields(Image.KIND, "REGTIME", "SOURCE", "STATE")
_INCREMENT_DATES = BodyPath(Image.KIND, "BACKUP_INCREMENTS/INCREMENT/DATE")
# A retry during a run ends together with that run.
_SECONDS_RUN = """SELECT max(ended - min(began), 0) FROM object_tasks
WHERE status IN (?, ?, ?) AND subject = ? AND oid = ? AND began >= ? GROUP BY ended"""


class VmFacts(NamedTuple):
    """A VM's names, backup job's ID or -1, backup images' IDs, access rights and state."""

    name: str
    owner: str
    job: int
    images: tuple[int, ...]
    header: objects.Header
    state: vm_states.State


def of_vm(body: str) -> VmFacts:
    """Extract the facts from a VM's stored XML."""
    oid, uid, gid, owner, name, permissions, state, lcm_state, lock = _HEAD.read(body)
    images = image_ids(body)
    header = objects.Header(oid, uid, gid, permissions, lock)
    return VmFacts(
        name, owner, _JOB.number(body), images, header, vm_states.State((state, lcm_state))
    )


def image_ids(body: str) -> tuple[int, ...]:
    """Extract the IDs of the backup images from a VM's stored XML."""
    return tuple(map(int, _IMAGE_IDS.texts(body)))


async def of_vms(viewer: Viewer, ids: Iterable[int]) -> dict[int, VmFacts]:
    """Return the facts of the existing VMs among ``ids``."""
    return await read_vms(viewer, ids, of_vm, {})


async def read_vms[T](
    viewer: Viewer, ids: Iterable[int], extract: Callable[[str], T], cached: dict[int, T]
) -> dict[int, T]:
    """Return what ``extract`` reads from each existing VM's XML. Add new values to ``cached``."""
    facts = {}
    for oid in ids:
        if oid in cached:
            facts[oid] = cached[oid]
        elif stored := objects.read_body(viewer.services.database.reader, Vm.KIND, oid):
            facts[oid] = cached[oid] = extract(stored[1])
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


def seconds_run(call: Call, job: BackupJob) -> int:
    """Return how long a job's last run and its retries took, without the waits between them.

    If their tasks are not stored, return the job's own figure, which includes those waits.
    """
    ended = tasks.Status.DONE, tasks.Status.FAILED, tasks.Status.CANCELLED
    wanted = *map(int, ended), tasks.Subject.BACKUPJOB.value, job.oid, job.last_backup_time
    spans = call.reader.rows(_SECONDS_RUN, wanted)
    return sum(int(seconds or 0) for (seconds,) in spans) if spans else job.last_backup_duration
