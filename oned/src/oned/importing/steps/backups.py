"""Imports backup jobs, and the backups of each VM. The files stay where OpenNebula wrote them."""

from collections import defaultdict
from dataclasses import replace

from oned.importing.bodies import Element
from oned.importing.steps.schedules import Actions
from oned.importing.workspace import WAIT, Workspace
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.model.vm_states import State
from oned.resources.backups import migration
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.settings import backup_settings
from oned.resources.vm_sets.backupjobs import attributes
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES
from oned.template.schema import Schema

_CONFIG = Schema(backup_settings.FIELDS)


class Backups:
    """Converts the jobs, and then links each VM to its job and its images."""

    def __init__(self, space: Workspace, actions: Actions) -> None:
        """Index the backup images by VM, and convert and store all backup jobs.

        The jobs' scheduled actions are removed from ``actions``.
        """
        self._space = space
        self._actions = actions
        self._jobs: dict[int, int] = {}
        self._stored: dict[int, BackupJob] = {}
        self._images: defaultdict[int, list[Image]] = defaultdict(list)
        for image in space.held(Image).values():
            for vm_id in image.vms if image.is_backup and image.source else ():
                self._images[vm_id].append(image)
        space.each(BackupJob, self._job)

    def _job(self, job: BackupJob, _element: Element) -> None:
        """Validate and store a backup job and its schedules, and remember its VMs.

        Its unfinished backups are marked as failed.

        The job becomes read-only if it is invalid, or its datastore is read-only.
        """
        with self._space.checking(job, "Change it with 'onebackupjob update'."):
            checks.validate(attributes.SCHEMA, job.template)
        migration.clean_job(job)
        self._stored[job.oid] = job
        datastore_id = attributes.DATASTORE_ID.read(job.template.get("DATASTORE_ID"), -1)
        self._space.depends(job, self._space.held(Datastore).get(datastore_id))
        if job.is_running:
            action = f"After activation, run 'onebackupjob retry {job.oid}'."
            self._space.note(job, "Its unfinished backups count as failed", action)
            job.error_vms |= job.outdated_vms | job.backing_up_vms
            job.outdated_vms = set()
            job.backing_up_vms = set()
        actions = self._actions.pop(("BACKUPJOB", job.oid), [])
        job.sched_actions = {each.id for each in actions}
        self._space.insert(JOB_SCHEDULES, [it._replace(action="backup", args="") for it in actions])
        self._jobs |= dict.fromkeys(job.vms, job.oid)
        self._space.store(job)

    def link(self, space: Workspace, vm: Vm) -> dict[int, set[int]]:
        """Update ``vm.backups`` to match the imported images and jobs, and report any problems.

        LAST_BACKUP_ID is cleared, because no disk has tracked its changes since OpenNebula's last
        backup. A VM that is not DONE, and whose increments are being merged, is made read-only.

        Returns:
            The disk IDs in each of the VM's backups, by image ID, if the source is older than 6.10
            and so does not record them. Otherwise an empty dict.
        """
        images = self._images.get(vm.oid, [])
        backups = vm.backups
        ids = frozenset(each.oid for each in images)
        if backups.images != ids:
            backups = replace(backups, images=ids)
        if backups.chain not in ids:
            backups = backups.without_chain()
        if backups.checkpoint:  # No disk here tracks its changes since OpenNebula's last backup.
            backups = backups.configured(LAST_BACKUP_ID="")
        is_done = vm.state == State.DONE.value[0]
        if (job := -1 if is_done else self._jobs.get(vm.oid, -1)) != backups.job:
            backups = backups.configured(BACKUP_JOB_ID=job if job >= 0 else "")
        if not is_done and checks.is_yes(backups.config, "ACTIVE_FLATTEN"):
            space.unsupported(vm, "The increments of its backup are being merged", WAIT)
        settings = {
            key: value for key, value in backups.config.items() if key in backup_settings.FIELDS
        }
        if settings and not is_done:
            try:
                checks.validate(_CONFIG, settings)
            except Failure as failure:
                space.note(vm, f"In its BACKUP_CONFIG, {failure.text}", "It has no effect here.")
        vm.backups = backups
        migration.clean_vm(vm, self._stored.get(job))
        if space.version >= (6, 10) or not images:
            return {}
        left_out = ("swap",) if checks.is_yes(backups.config, "BACKUP_VOLATILE") else ("swap", "fs")
        disks = [disk for disk in vm.spec.vectors("DISK") if disk["TYPE"].lower() not in left_out]
        return {image.oid: {int(disk["DISK_ID"]) for disk in disks} for image in images}
