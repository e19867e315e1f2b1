"""Removes the backup settings that OpenNebula and earlier releases wrote without being asked.

Their BACKUP_VOLATILE = NO cannot be told from a user's choice, and only keeping it can lose data.
They also copied a job's settings into its VMs, where those would now apply to backups on demand.
"""

from collections.abc import Callable

from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.model.pools.objects import PoolObject
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.backups.settings import NAME
from oned.resources.vms.model import Vm
from oned.template import Vector


def clean_job(job: BackupJob) -> bool:
    """Remove the defaults that would override a VM's safer choice. Return True if it had any."""
    invented = {"BACKUP_VOLATILE": "NO", "FS_FREEZE": "NONE"}
    names = [name for name, value in invented.items() if job.template.get(name).upper() == value]
    for name in names:
        job.template.remove(name)
    return bool(names)


def clean_vm(vm: Vm, job: BackupJob | None) -> bool:
    """Include a VM's volatile disks, and drop its job's KEEP_LAST and MODE. True if it changed."""
    old = vm.backups
    if vm.state == State.DONE.value[0]:  # An imported VM may have a state without a name here.
        return False
    if not old.has_volatile:
        vm.backups = vm.backups.configured(BACKUP_VOLATILE="YES")
    if job:
        for name, default in (("KEEP_LAST", ""), ("MODE", "FULL")):
            if name in old.config and old.config[name] == job.settings.get(name):
                vm.backups = vm.backups.configured(**{name: default})
    return vm.backups != old


def clean_template(found: VmTemplate) -> bool:
    """Remove BACKUP_VOLATILE = NO from a template that has all the settings of a saved VM.

    Return True if it changed.
    """
    config = found.template.vector(NAME) or Vector()
    if config.get("BACKUP_VOLATILE") != "NO" or not {"MODE", "FS_FREEZE"} <= config.keys():
        return False
    found.template.set(NAME, Vector(checks.given(config, without=["BACKUP_VOLATILE"])))
    return True


def _declare[T: PoolObject](model: type[T], clean: Callable[[Call, T], bool]) -> None:
    """Declare the data migration that stores the objects of a pool that ``clean`` changes."""

    def step(draft: Draft, oid: int) -> None:
        if (found := model.load(draft.call.reader, oid)) and clean(draft.call, found):
            draft.update(found)

    name = f"backup-defaults-{model.KIND.root.lower()}"
    DataMigration(name, model.KIND.rows, step, Level.SAFE_DEFAULTS)


_declare(BackupJob, lambda _call, job: clean_job(job))
_declare(Vm, lambda call, vm: clean_vm(vm, call.peek(BackupJob, vm.backups.job)))
_declare(VmTemplate, lambda _call, found: clean_template(found))
