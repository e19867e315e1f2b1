"""Moves a backup from its staging directory on a host to the repository, and applies KEEP_LAST.

This is the second part of a backup. It runs as orders, stored requests to a host, that belong to
the backup's image and not to the VM.

KEEP_LAST is the number of restore points to retain. The VM's operation is the task that keeps the
VM in a BACKUP state.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from oned.agent.protocol import Result
from oned.agent.protocol.backups import Merge, Store
from oned.model.access.permissions import Right
from oned.model.calls.access import needs, refusal
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.pools import objects
from oned.model.tables import orders
from oned.model.tables.levels import Level
from oned.model.tables.orders import OpenOrder, Target
from oned.resources.datastores import Datastore, repositories
from oned.resources.images import Image, State, backups, files
from oned.resources.images.backups import DISCARD, MERGE, PRUNE, STORE
from oned.resources.images.increments import Increment
from oned.resources.images.model import BACKUP_LABEL
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms import callers
from oned.resources.vms.backups import images, retention, rows, settings
from oned.resources.vms.backups.rows import BACKUPS, REQUESTERS, Backup
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import COMMIT, engine, store
from oned.resources.vms.model import Vm

MERGED = "ff"
"""A merge has the label of its chain's last backup, followed by this.

A chain that has ended is merged repeatedly, so the number of points that remain comes in between.
"""


def begin(draft: Draft, backup: Backup, host: Target, staging: str, size_mb: int) -> None:
    """Order ``host`` to upload the copy in the directory ``staging`` to the repository.

    The real ``size_mb`` replaces the estimate in the image, the quota and the backup's row.
    """
    image = draft.edit(Image, backup.image)
    images.resize(draft, image, size_mb - backup.reserved_mb)
    rows.put(draft, backup._replace(reserved_mb=size_mb))
    work = Store(
        action="store-backup",
        repository=backups.repository(draft.call, image),
        staging=staging,
        vm=backup.vm,
        label=backup.label,
        parents=backups.chain(image),
    )
    files.order(draft, image, host, work, STORE)


def finish(draft: Draft, order: OpenOrder, result: Result) -> None:
    """Apply the result of a backup image's order to store, merge, prune or discard.

    A stored backup is recorded, and KEEP_LAST may then merge or delete older ones. A failed upload
    is discarded, and the backup fails or is queued again. Other failures are only logged. When the
    image has no further order, it is unlocked, or deleted if it is empty, and the backup and the
    VM's operation end.
    """
    image = draft.edit(Image, order.oid)
    is_done = result["outcome"] == "done"
    backup = draft.get(BACKUPS, backups.saved_vm(image))
    if order.purpose == STORE:
        assert backup is not None
        if source := result.get("details", {}).get("source"):
            _add(draft, image, backup, source)
        else:
            _discard(draft, order, backup)
            _give_up(draft, backup, "" if is_done else result["message"])
            return
    elif not is_done:
        _log(draft, image, "W", f"{order.order['work']['action'].upper()}: {result['message']}")
    elif order.purpose == MERGE:
        _replace_merged(draft, image, order, result)
    if draft.get(orders.ROWS, orders.name(order.kind, order.oid)) is None:
        images.unlock(draft, image)
        if backup and backup.image == image.oid:
            rows.end(draft, backup, "")
            _free(draft, backup.vm)


def cancel(draft: Draft, backup: Backup, error: str | None) -> None:
    """End a backup and its VM's operation without waiting for the image's open order.

    An unfinished upload is discarded, and the backup ends with ``error``, which is None for a plain
    cancellation. A later order, such as a merge, is left to finish, and the backup counts as
    successful.
    """
    order = orders.load(draft.call.reader, Image.KIND.root, backup.image)
    assert order is not None
    if order.purpose == STORE:
        _discard(draft, order, backup)
    rows.end(draft, backup, error if order.purpose == STORE else "")
    _free(draft, backup.vm)


def _add(draft: Draft, image: Image, backup: Backup, source: str) -> None:
    """Record a backup that was stored at ``source`` in its image and VM, and apply KEEP_LAST.

    KEEP_LAST may order a merge of old increments, and the deletion of older backups.
    """
    image.source = image.source or source
    image.modtime = draft.call.now
    vm = _vm(draft, backup.vm) or Vm(name="", stime=0)
    is_tracked = vm.backups.chain == image.oid  # A revert may have ended the chain meanwhile.
    if image.increments or is_tracked:
        number = image.increments[-1].id + 1 if image.increments else 0
        image.increments += (Increment(number, source, backup.reserved_mb, draft.call.now),)
        if draft.call.has(Level.SAFE_DEFAULTS):
            image.template.set(BACKUP_LABEL, backup.label)
        if is_tracked:
            vm.backups = vm.backups.configured(
                LAST_INCREMENT_ID=number, LAST_BACKUP_ID=backup.label
            )
    vm.backups = replace(vm.backups, images=vm.backups.images | {image.oid})
    _log(draft, image, "I", f"{backup.reserved_mb} MB are stored in backup {image.oid}")
    # A backup whose job was deleted meanwhile has no limit.
    is_own = retention.job_of(image, vm) == backup.job
    keep = is_own and settings.in_job(draft.call, vm, backup.job).backups.keep_last
    if keep and not draft.call.is_time_sure():
        _log(draft, image, "W", "KEEP_LAST deletes nothing while the date is in doubt")
    elif keep:
        with suppress(Failure):  # No host can work on the datastore now: the next backup retries.
            _trim(draft, vm, backup, image, keep)


def _trim(draft: Draft, vm: Vm, backup: Backup, newest: Image, keep: int) -> None:
    """Start to merge and delete backups in the series of ``newest``, so that ``keep`` points stay.

    Backups that may not be deleted do not count. Those that are busy count, but stay as they are.
    """
    call = draft.call
    older = [
        image
        for image in reversed(Image.load_all(call.reader, vm.backups.images - {newest.oid}))
        if (image.datastore_id, retention.job_of(image, vm)) == (newest.datastore_id, backup.job)
        and image.state in (State.READY, State.LOCKED)
    ]
    older = _deletable(draft, vm, backup, older)
    kept = retention.plan([newest, *older], keep)
    is_long = retention.points(newest) > keep and not backups.reader(call, newest)
    if is_long and _deletable(draft, vm, backup, [newest]):
        _merge(draft, newest, backup.label, keep)
    for old in older:
        count = kept[old.oid]
        if count == retention.points(old) or old.state != State.READY or backups.reader(call, old):
            continue
        if not count:
            files.delete_backup(draft, draft.edit(Image, old.oid))
        elif label := old.template.get(BACKUP_LABEL):
            _merge(draft, draft.edit(Image, old.oid), f"{label}{count:02x}", count)


def _deletable(draft: Draft, vm: Vm, backup: Backup, candidates: Iterable[Image]) -> list[Image]:
    """Return those backup images in ``candidates`` that KEEP_LAST may delete.

    An image must have no lock, and must not await reconciliation after a restore of the zone. Both
    the VM's owner and the user who requested ``backup``, or else the owner of its job, must be
    allowed to delete it. A missing permission adds a warning to the VM's log.
    """
    call = draft.call
    unlocked = [image for image in candidates if not (image.lock or backups.hold(call, image))]
    try:
        users = [callers.caller(call, vm.uid)]
        if requester := draft.get(REQUESTERS, vm.oid):
            users.append(callers.caller(call, requester.uid, requester.egid))
        elif backup.job >= 0:
            users.append(callers.caller(call, call.view(BackupJob, backup.job).uid))
    except Failure as failure:
        transitions.log(draft, vm, "W", f"KEEP_LAST deletes nothing: {failure.text}")
        return []
    allowed = []
    for image in unlocked:
        check = needs(Right.MANAGE, image, Image.KIND)
        if not any(refusal(user, check, call.rules, is_removal=True) for user in users):
            allowed.append(image)
    if left := len(unlocked) - len(allowed):
        names = " or ".join(dict.fromkeys(user.uname for user in users))
        message = f"KEEP_LAST leaves {left} of the backups, which {names} may not delete"
        transitions.log(draft, vm, "W", message)
    return allowed


def _merge(draft: Draft, image: Image, label: str, keep: int) -> None:
    """Lock an image, and order a host to merge its oldest increments, so that ``keep`` remain."""
    call = draft.call
    label = f"{label}{MERGED}"
    work = Merge(
        action="merge-backups",
        repository=backups.repository(call, image),
        staging=f"{repositories.scratch(call.view(Datastore, image.datastore_id))}/.merge-{label}",
        vm=backups.saved_vm(image),
        label=label,
        chain=backups.chain(image, image.increments[-keep].id),
    )
    files.order(draft, image, backups.worker(call, image), work, MERGE)
    image.state = State.LOCKED


def _replace_merged(draft: Draft, image: Image, order: OpenOrder, result: Result) -> None:
    """Replace the merged increments in ``image`` with the single one that the merge produced.

    Also order the host to delete the old increments' files, and adjust the image's size and its
    owner's quota.
    """
    merged = order.order["work"]["chain"]
    image.source = result["details"]["source"]
    last, *later = image.increments[len(merged) - 1 :]
    image.increments = (last._replace(source=image.source, size=result["size_mb"]), *later)
    images.resize(draft, image, sum(each.size for each in image.increments) - image.size)
    files.order(draft, image, order.target, backups.deletion(draft.call, image, merged), PRUNE)


def _discard(draft: Draft, order: OpenOrder, backup: Backup) -> None:
    """Refund a backup's reserved size, and order the host to discard the data of its upload."""
    image = draft.edit(Image, backup.image)
    images.resize(draft, image, -backup.reserved_mb)
    work = {**order.order["work"], "action": "discard-backup"}
    files.order(draft, image, order.target, work, DISCARD)


def _give_up(draft: Draft, backup: Backup, error: str) -> None:
    """Handle an upload that stored nothing, and end the VM's operation.

    With an ``error``, the backup fails and the VM's ERROR is set. Without one, the repository has
    lost a part of the chain, so the backup is queued again as a full one. If the VM has been
    purged, the backup fails in both cases.
    """
    vm = _vm(draft, backup.vm)
    if error or vm is None:
        rows.end(draft, backup, error or "The VM no longer exists")
    else:
        rows.put(draft, backup.waiting()._replace(reset=1))
        transitions.log(draft, vm, "W", f"Backup {backup.image} has lost an increment's files")
    if error and vm:
        transitions.explain(draft, vm, "ERROR", f"BACKUP: {error}")
    _free(draft, backup.vm)


def _free(draft: Draft, oid: int) -> None:
    """End the VM's operation, if it still waits for its backup."""
    vm = _vm(draft, oid)
    if vm and vm.lifecycle_state.is_backup:
        with store.editing(draft, vm) as run, engine.transition(run, "backup has ended"):
            engine.conclude(run, COMMIT)


def _log(draft: Draft, image: Image, severity: str, message: str) -> None:
    """Add a line to the log of the VM that a backup image belongs to, if the VM still exists."""
    if vm := _vm(draft, backups.saved_vm(image)):
        transitions.log(draft, vm, severity, message)


def _vm(draft: Draft, oid: int) -> Vm | None:
    """Return a VM for editing, or None if it has been purged since its disks were copied."""
    return draft.edit(Vm, oid) if objects.exists(draft.call.reader, Vm.KIND, oid) else None
