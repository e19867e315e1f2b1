"""Gives a VM's backups to its new owner, who cannot read what the former one wrote into them."""

from collections import Counter

from oned.model.access.permissions import Right
from oned.model.calls.access import needs, refusal
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import checks, usage
from oned.model.common.ownership import CHOWNED
from oned.model.pools import objects
from oned.resources.images import Image
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms import callers
from oned.resources.vms.backups.blueprint import Saved
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.model import Vm
from oned.template import Template, Vector

SIZE_MAX = 256 * 1024
"""The characters of the backups' XML that one change of owner rewrites."""

_WRITTEN = ("CONTEXT", "GRAPHICS", "RAW")
"""The vectors of a VM in which its owner writes free text or passwords."""


@CHOWNED.of(Vm)
def _follow(draft: Draft, vm: Vm) -> None:
    """Give the former owner's backups the VM's new user and group, and warn of what stays."""
    call = draft.call
    former = call.view(Vm, vm.oid)
    ids = set(vm.backups.images)
    if (running := draft.get(BACKUPS, vm.oid)) and not running.is_waiting:
        ids.add(running.image)
    left = Counter[str]()
    room = SIZE_MAX
    for stored in reversed(Image.load_all(call.reader, ids)):
        if stored.uid == vm.uid != former.uid or (stored.uid, stored.gid) == (vm.uid, vm.gid):
            continue
        if stored.uid != former.uid:
            left["they belong to another user"] += 1
        elif (room := room - len(stored.body())) < 0:
            left["they are too many for one change"] += 1
        elif reason := _give(draft, stored, vm):
            left[reason] += 1
    for reason, count in left.items():
        call.warn(
            f"{count} of the backups of VM {vm.oid} keep their owner and group: {reason}."
            " Move them with 'oneimage chown'."
        )
    if former.uid != vm.uid:
        call.warn(*_notes(draft, vm))


def _give(draft: Draft, stored: Image, vm: Vm) -> str:
    """Give a backup and its quota usage to the VM's user and group, or return why not."""
    call = draft.call
    if not call.may(needs(Right.MANAGE, stored, Image.KIND)):
        return "they are locked" if stored.lock else "you may not manage them"
    if objects.named(call.reader, Image.KIND, stored.name, vm.uid) not in (None, stored.oid):
        return f"{vm.uname} has images of the same names"
    image = draft.edit(Image, stored.oid)  # This draft may have moved it already.
    try:
        usage.move(draft, image.usage(), old=(image.uid, image.gid), new=(vm.uid, vm.gid))
    except Failure:
        return f"the new owner's quota in datastore {image.datastore_id} has no room"
    image.uid, image.uname, image.gid, image.gname = vm.uid, vm.uname, vm.gid, vm.gname
    return ""


def _notes(draft: Draft, vm: Vm) -> list[str]:
    """Return warnings about the persistent images and the job that do not follow the VM."""
    call = draft.call
    notes = [
        f"The persistent image {image.oid} keeps its owner, so {vm.uname} may be unable to resize"
        " it, or to take or restore its snapshots. Move it with 'oneimage chown'."
        for disk in vm.spec.vectors("DISK")
        if checks.is_yes(disk, "PERSISTENT")
        and objects.exists(call.reader, Image.KIND, oid := int(disk.get("IMAGE_ID", -1)))
        and (image := draft.edit(Image, oid)).uid != vm.uid
    ]
    if (job := call.peek(BackupJob, vm.backups.job)) and not _may_back_up(draft, job, vm):
        notes.append(
            f"Backup job {job.oid} can no longer back up VM {vm.oid}, because its owner may not"
            " manage the VM. Add the VM to another job."
        )
    return notes


def _may_back_up(draft: Draft, stored: BackupJob, vm: Vm) -> bool:
    """Return True if a job's owner, after this draft, may manage the VM."""
    job = draft.edit(BackupJob, stored.oid)
    try:
        owner = callers.caller(draft.call, job.uid, job.egid)
    except Failure:
        return False
    return not refusal(owner, needs(Right.MANAGE, vm, Vm.KIND, lock=False), draft.call.rules)


def without_former_texts(call: Call, backup: Image, saved: Saved, vm_id: int) -> Saved:
    """Return a backup's VM without the texts of a former owner, unless the caller may read them.

    Its user template, context, console, RAW and kernel command line become the VM's present ones if
    the caller may manage the VM. Otherwise they are left out, but for the type of console and the
    network's configuration. The caller gets a warning.
    """
    if saved.uid in (backup.uid, call.caller.uid) or call.caller.is_admin:
        return saved
    vm = Vm.load(call.reader, vm_id)
    if vm is None or not call.may(needs(Right.MANAGE, vm, Vm.KIND, lock=False)):
        vm = Vm(name="", stime=0, uid=saved.uid)
        for name, item in (("GRAPHICS", "TYPE"), ("CONTEXT", "NETWORK")):
            if value := (saved.spec.vector(name) or Vector()).get(item):
                vm.spec.set(name, Vector({item: value}))
    spec = Template.stored(it for it in saved.spec if it.name not in _WRITTEN)
    for name in _WRITTEN:
        for vector in vm.spec.vectors(name):
            spec.add(name, vector)
    if system := spec.vector("OS"):
        command = (vm.spec.vector("OS") or Vector()).get("KERNEL_CMD", "")
        spec.set("OS", Vector(checks.given({**system, "KERNEL_CMD": command})))
    call.warn(
        "The backup is from a former owner, whose attributes, context and passwords are left out."
    )
    return saved._replace(spec=spec, template=vm.template)
