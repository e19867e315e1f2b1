"""The scheduled actions of backup jobs. One log entry starts a run and marks its action as done."""

from collections.abc import Mapping

from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, dated, internal_error
from oned.model.common import checks
from oned.resources.backups.job_runs import members
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.attributes.schedules import ACTIONS_MAX, BACKUP, NAME
from oned.resources.vms.schedules import reading, recurrence, timing
from oned.resources.vms.schedules.model import JOB_SCHEDULES, SCHEDULES, ScheduledAction


def allocate(draft: Draft, job: BackupJob) -> ScheduledAction:
    """Return an empty action with a new ID, to pass to ``write``.

    If the job has ``ACTIONS_MAX`` actions, deletes the oldest finished one, or refuses if none is.
    """
    if len(job.sched_actions) >= ACTIONS_MAX:
        finished = [it for it in draft.find(JOB_SCHEDULES, vm=job.oid) if not it.is_pending]
        if not finished:
            raise action_error(f"A backup job has {ACTIONS_MAX} pending scheduled actions at most")
        delete(draft, job, finished[0].id)
    return ScheduledAction(job.oid, draft.new_id(SCHEDULES.name) - 1, BACKUP)


def find(draft: Draft, job: BackupJob, sched_id: int) -> ScheduledAction:
    """Return one of the job's scheduled actions. Refuse if it does not exist."""
    if (action := draft.get(JOB_SCHEDULES, job.oid, sched_id)) is None:
        raise internal_error(f"{NAME} with id = {sched_id} doesn't exist")
    return action


def write(draft: Draft, job: BackupJob, old: ScheduledAction, vector: Mapping[str, str]) -> int:
    """Apply the SCHED_ACTION attributes in ``vector`` to the action ``old``, and store the result.

    Lists the action in ``job``, and returns its ID. A relative TIME counts from now. Refuses
    invalid values, and any ACTION other than a backup.
    """
    if vector.get("ACTION", "").strip().lower() not in ("", BACKUP):
        raise internal_error(f"The ACTION of a backup job is always {BACKUP}")
    new = reading.accept(draft.call, old, checks.given(vector, without=("ARGS",)))
    job.sched_actions.add(new.id)
    draft.put(JOB_SCHEDULES, new)
    return new.id


def delete(draft: Draft, job: BackupJob, *ids: int) -> None:
    """Delete the job's scheduled actions with these IDs."""
    for sched_id in sorted(ids):
        job.sched_actions.discard(sched_id)
        draft.delete(JOB_SCHEDULES, job.oid, sched_id)


def to_xml(call: Call, oid: int) -> str:
    """Return the XML of the scheduled actions of job ``oid``."""
    actions = JOB_SCHEDULES.find(call.reader, vm=oid)
    return "".join(each.to_xml(BackupJob.KIND.root) for each in actions)


def run_due(call: Call, oid: int) -> None:
    """Start one run of job ``oid`` if any of its actions is due, and mark those as executed.

    An expired action is skipped without a run. While the previous run is in progress, the unexpired
    actions stay due and get a message. For a read-only job, the actions are marked but no run
    starts.
    """
    actions = JOB_SCHEDULES.find(call.reader, vm=oid)
    now = timing.latest_now(call)
    if not (due := [action for action in actions if action.is_due(now)]):
        return
    job = call.load(BackupJob, oid)
    expired = [action for action in due if recurrence.has_expired(action, now)]
    due = [action for action in due if action not in expired]
    if job.is_running and not expired and all(action.message for action in due):
        return
    with Draft(call) as draft:
        for action in expired:
            draft.put(JOB_SCHEDULES, recurrence.skipped(action, now))
        message = dated("The last run has not ended yet", call.now) if job.is_running else ""
        if due and not (message or job.read_only):
            call.audit_event = describing.by_leader("backupjob.run")
            members.run(draft, draft.update(job))
        for action in due:
            new = action._replace(message=message) if message else recurrence.after_run(action, now)
            draft.put(JOB_SCHEDULES, new)
