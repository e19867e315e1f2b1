"""Checks that VMs, their backups, backup jobs and the queue of backups agree."""

import re
from collections import defaultdict
from collections.abc import Iterator

from oned.fsck.content import Content
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import BACKUP_CONFIG, BACKUP_IDS, IMAGE, JOB, VM, Key, Object
from oned.fsck.references import IMAGE_VMS, REFERENCES, is_backup
from oned.model.tables.repairs import SetMember, SetText

_QUEUE = "vm_backups"
_DEFERRED = "backups_deferred"
_MOVES = "backupjob_moves"


def check(content: Content) -> Iterator[Finding]:
    """Yield a finding for each disagreement among VMs, backup images, jobs and the queue."""
    yield from content.orphans(_QUEUE, "vm", VM)
    yield from content.orphans(_QUEUE, "job", JOB, only="job >= 0")
    yield from content.orphans("backup_requesters", "vm", VM)
    yield from content.orphans("backup_failures", "vm", VM)
    yield from content.orphans(_DEFERRED, "job", JOB)
    yield from content.orphans("backupjobs_for_all", "job", JOB)
    yield from _check_queue(content)
    begun = defaultdict[int, set[int]](set)
    images = {
        oid: candidate for oid, candidate in content.pools[IMAGE].items() if is_backup(candidate)
    }
    rows = content.select(REFERENCES, "owner_id, member_id", f"WHERE relation = '{IMAGE_VMS}'")
    for image, vm in (
        *rows,
        *((oid, vm) for oid, backup in images.items() for vm in backup.ids("VMS")),
    ):
        if image in images:
            begun[vm].add(image)
    listed = {
        (oid, int(vm))
        for oid, job in content.pools[JOB].items()
        for vm in re.findall(r"[0-9]{1,10}", job.first("TEMPLATE").text("BACKUP_VMS"))
    }
    moving = {vm for (vm,) in content.select(_MOVES, "vm")}
    for oid, live_vm in content.live_vms.items():
        saved = {image for image in begun[oid] if "SOURCE" in images[image]}
        yield from _check_images(live_vm, saved, begun[oid])
        job = Key(JOB, live_vm.first(BACKUP_CONFIG).number("BACKUP_JOB_ID", -1))
        if job.oid >= 0 and (job.oid, oid) not in listed and oid not in moving:
            fix = SetText(*live_vm.key, f"{BACKUP_CONFIG}/BACKUP_JOB_ID", "-1")
            text = f"{live_vm.key} names {job}, which does not list it"
            yield Finding(text, (fix,), (live_vm.key.unchanged, job.unchanged))


def _check_images(vm: Object, saved: set[int], begun: set[int]) -> Iterator[Finding]:
    """Yield findings if a VM's list of backups is wrong, or its INCREMENTAL_BACKUP_ID is not one of
    its backup images.

    Args:
        vm: the VM to check.
        saved: the IDs of the VM's completely stored backup images, which it must list.
        begun: the IDs of all its backup images, including unfinished ones, because an incremental
            chain starts when its first backup begins.
    """
    for image in (Key(IMAGE, oid) for oid in sorted(saved ^ vm.ids(BACKUP_IDS))):
        is_own = image.oid in saved
        text = f"{vm.key} {'lacks its backup' if is_own else 'lists the missing backup'} {image}"
        fix = SetMember(*vm.key, BACKUP_IDS, image.oid, is_own)
        yield Finding(text, (fix,), (vm.key.unchanged, image.unchanged))
    chain = Key(IMAGE, vm.first(BACKUP_CONFIG).number("INCREMENTAL_BACKUP_ID", -1))
    if chain.oid >= 0 and chain.oid not in begun:
        names = ("INCREMENTAL_BACKUP_ID", "LAST_INCREMENT_ID")
        fixes = tuple(SetText(*vm.key, f"{BACKUP_CONFIG}/{name}", "-1") for name in names)
        text = f"the next increment of {vm.key} would go to {chain}, which is not its backup"
        yield Finding(text, fixes, (vm.key.unchanged, chain.unchanged))


def _check_queue(content: Content) -> Iterator[Finding]:
    """Yield findings where a job's OUTDATED_VMS or BACKING_UP_VMS differs from the queue."""
    queued = defaultdict[tuple[int, str], set[int]](set)
    for vm, job_id, image in content.select(_QUEUE, "vm, job, image"):
        queued[job_id, "OUTDATED_VMS" if image < 0 else "BACKING_UP_VMS"].add(vm)
    for vm, job_id in content.select(_DEFERRED, "vm, job"):
        queued[job_id, "OUTDATED_VMS"].add(vm)
    for oid, job in content.pools[JOB].items():
        for path in ("OUTDATED_VMS", "BACKING_UP_VMS"):
            for vm in sorted(queued[oid, path] ^ job.ids(path)):
                is_queued = vm in queued[oid, path]
                text = f"{job.key} {'lacks' if is_queued else 'wrongly has'} VM {vm} in {path}"
                fix = SetMember(*job.key, path, vm, is_queued)
                yield Finding(text, (fix,), (job.key.existing, Rows(_QUEUE, (vm,))))
