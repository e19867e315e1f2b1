"""Applies a VM's BACKUP_CONFIG, and selects the disks to back up.

A job's settings override the VM's for the job's own runs. Ending a chain makes the next backup a
full one.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error, internal_error
from oned.model.common import checks
from oned.model.tables.orders import DUMMY
from oned.resources.datastores import backends
from oned.resources.images import Image
from oned.resources.settings.backup_settings import FIELDS
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.attributes.backups import SCHEMA
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.resources.vms.storage import disks, volumes
from oned.template import Template, Vector, types

NAME = "BACKUP_CONFIG"
_DEFAULTS = {
    "MODE": "FULL",
    "INCREMENT_MODE": "CBT",
    "FS_FREEZE": "NONE",
    "BACKUP_VOLATILE": "YES",
    "INTERACTIVE": "NO",
    "KEEP_LAST": "",
    "DISK_IDS": "",
}


def take(vm: Vm, origin: Origin) -> None:
    """Move a new VM's BACKUP_CONFIG from its user template to ``vm.backups``.

    Invalid DISK_IDS are ignored, and an impossible incremental mode becomes FULL. Each of these
    adds a warning to ``origin.warnings``.
    """
    config = vm.template.vector(NAME)
    if config is None:
        return
    vm.template.remove(NAME)
    try:
        apply(vm, config, appends=False)
    except Failure as failure:
        origin.warnings.append(f"{NAME}/DISK_IDS is ignored: {failure.text}")
        apply(vm, checks.given(config, without=["DISK_IDS"]), appends=False)
    origin.warnings.extend((*fall_back(vm), *notes(vm)))


def update(call: Call, vm: Vm, given: Mapping[str, str], *, appends: bool) -> None:
    """Apply the BACKUP_CONFIG of ``one.vm.updateconf`` to the VM, merging it if ``appends``.

    Raises ``Failure`` for invalid DISK_IDS, or if the mode is incremental and a disk with an image
    does not support that. A volatile one that does not only causes a warning.
    """
    apply(vm, given, appends=appends)
    if vm.backups.is_incremental and (reason := obstacle(_with_images(vm), call)):
        raise internal_error(
            f"VM cannot use backup increment mode, {reason}", attribute=f"{NAME}/MODE"
        )
    call.warn(*notes(vm, call))


def check_update(vm: Vm, old: Template) -> None:
    """Raise ``Failure`` if an update puts new backup settings into USER_TEMPLATE.

    They would have no effect there. ``old`` is the user template before the update.
    """
    current = _DEFAULTS | vm.backups.config
    for vector in vm.template.vectors(NAME):
        items = {
            key: FIELDS[key].canonical(value) for key, value in vector.items() if key in FIELDS
        }
        differs = any(value not in ("", current[key]) for key, value in items.items())
        if differs and vector not in old.vectors(NAME):
            raise action_error(f"An update cannot change {NAME}: use onevm updateconf --append")


def apply(vm: Vm, given: Mapping[str, str], *, appends: bool) -> None:
    """Store validated settings in ``vm.backups``. Without ``appends``, reset the omitted ones.

    Items that the server maintains are ignored, because clients send them back. Leaving the
    incremental mode ends the chain. Raises ``Failure`` if DISK_IDS names a disk that cannot be
    backed up.
    """
    old = vm.backups
    items = SCHEMA.canonical({name: given[name] for name in FIELDS if name in given})
    if appends:
        items = {name: value for name, value in items.items() if value or name == "DISK_IDS"}
    else:
        items = _DEFAULTS | {name: value for name, value in items.items() if value}
    unset = {"INCREMENTAL_BACKUP_ID": -1, "LAST_INCREMENT_ID": -1}
    vm.backups = new = old.configured(**(unset | old.config | items))
    if new.disk_ids != old.disk_ids:
        for missing in set(new.disk_ids) - ids(selected(vm)):
            raise internal_error(
                f"Invalid DISK_IDS, disk {missing} cannot be backed up",
                attribute=f"{NAME}/DISK_IDS",
            )
    if old.is_incremental and not new.is_incremental:
        vm.backups = new.without_chain()


def in_job(call: Call, vm: Vm, job_id: int) -> Vm:
    """Return the VM as a run of a job sees it, with what the job sets over its own settings.

    The result must not be changed or stored. It is the VM itself if there is no such job.
    """
    job = call.peek(BackupJob, job_id)
    return replace(vm, backups=vm.backups.configured(**job.settings)) if job else vm


def fall_back(vm: Vm) -> list[str]:
    """Switch the VM to full backups if an image rules out increments, as OpenNebula does.

    Returns one warning if the mode was changed, and otherwise none.
    """
    if vm.backups.is_incremental and (reason := obstacle(_with_images(vm))):
        vm.backups = vm.backups.without_chain().configured(MODE="FULL")
        return [f"The backup mode is FULL: {reason}"]
    return []


def notes(vm: Vm, call: Call | None = None) -> list[str]:
    """Return a warning if only a volatile disk keeps the VM's backups from being incremental."""
    if not vm.backups.is_incremental or obstacle(_with_images(vm), call):
        return []
    reason = obstacle(selected(vm), call)
    advice = "Replace that volatile disk, or leave it out of the backups"
    return [f"Each backup is a full one: {reason}. {advice}."] if reason else []


def ids(vm_disks: Iterable[Mapping[str, str]]) -> set[int]:
    """Return the DISK_IDs of these disks."""
    return {int(disk["DISK_ID"]) for disk in vm_disks}


def eligible(vm: Vm) -> list[Vector]:
    """Return the disks that can be backed up: all but read-only ones, swap and BACKUP = NO."""
    return [
        disk
        for disk in vm.spec.vectors("DISK")
        if not disks.is_read_only(disk)
        and disk["TYPE"].lower() != "swap"
        and types.BOOLEAN.read(disk.get("BACKUP", ""), True)
    ]


def selected(vm: Vm) -> list[Vector]:
    """Return the disks that a backup includes, according to BACKUP_VOLATILE and DISK_IDS.

    DISK_IDS is ignored if it names none of them, as a job's may.
    """
    config = vm.backups
    allowed = [disk for disk in eligible(vm) if "IMAGE_ID" in disk or config.has_volatile]
    return [disk for disk in allowed if int(disk["DISK_ID"]) in config.disk_ids] or allowed


def _with_images(vm: Vm) -> list[Vector]:
    """Return the selected disks that are not volatile."""
    return [disk for disk in selected(vm) if "IMAGE_ID" in disk]


def obstacle(vm_disks: Iterable[Vector], call: Call | None = None) -> str:
    """Return why these disks do not support incremental backups, or "" if they do.

    A DISK has no FORMAT if its image was still being imported. ``call`` is used to look up that
    image's format. Without a ``call``, such a disk is assumed to support increments.
    """
    for disk in vm_disks:
        image = volumes.image_of(call, disk) if call else None
        disk_format = disk.get("FORMAT") or (image.format if image else "")
        is_tracked = disk_format != "raw" or disk_format in backends.of_disk(disk).tracked_formats
        if not is_tracked and disk.get("TM_MAD") != DUMMY:
            able = backends.titles(lambda backend: "raw" in backend.tracked_formats)
            return f"disk {disk['DISK_ID']} is a raw file, and only qcow2 and {able} track changes"
    return ""


def rewrite_disk(call: Call, vm: Vm, disk_id: int) -> None:
    """Make the VM's next backup a full one, if its chain includes this disk.

    Call it when the disk changes in a way that change tracking misses.
    """
    chain = call.peek(Image, vm.backups.chain)
    if chain is None or disk_id in chain.backup_disk_ids:
        vm.backups = vm.backups.without_chain()
