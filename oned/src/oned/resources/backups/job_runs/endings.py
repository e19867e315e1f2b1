"""Ends the task of a backup job's run, once none of its VMs waits or is being backed up."""

from oned.model.calls import tasks
from oned.model.calls.draft import DELETED, WRITTEN, Draft
from oned.model.calls.failures import dated
from oned.model.calls.tasks import Status, Subject
from oned.resources.vm_sets.backupjobs.model import BackupJob


@DELETED.of(BackupJob)
def cancel(draft: Draft, job: BackupJob) -> None:
    """End the task of the job's run as cancelled, if there is one."""
    tasks.cancel(draft, Subject.BACKUPJOB, job.oid)


def fail(draft: Draft, job: BackupJob, error: str) -> None:
    """Stop a run over all VMs from queueing more of them, and end its task with ``error``."""
    job.next_vm = -1
    job.template.set("ERROR", dated(error, draft.call.now))
    tasks.end(draft, tasks.running(draft, Subject.BACKUPJOB, job.oid), Status.FAILED, error)


@WRITTEN.of(BackupJob)
def _end_if_idle(draft: Draft, job: BackupJob) -> None:
    """End the task of a job that no longer runs. It has failed if the backup of any VM has."""
    if job.is_running:
        return
    running = tasks.running(draft, Subject.BACKUPJOB, job.oid)
    if failed := len(job.error_vms):
        count = f"{failed} of {failed + len(job.updated_vms)} backups failed"
        error = job.template.get("ERROR")
        tasks.end(draft, running, Status.FAILED, f"{count} | {error}" if error else count)
    else:
        tasks.end(draft, running, Status.DONE)
