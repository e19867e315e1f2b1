"""Reserves and releases the image and the quota for a VM's backup.

A full backup gets a new image. An increment is added to an existing one, the VM's chain.
"""

from dataclasses import replace
from datetime import UTC, datetime

from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import action_error, not_found
from oned.model.common import usage
from oned.model.pools import objects
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables.levels import Level
from oned.model.tables.orders import DUMMY
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.images import Image, State, Type, backups, files
from oned.resources.images.model import BACKUP_MADE_BY
from oned.resources.settings.backup_settings import INCREMENTS_MAX
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.backups import contents, retention, settings
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.model import Vm

BACKUPS_MAX = 4096
"""The most backups of one VM. Their IDs are part of its row."""

_MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split()  # noqa: SIM905

_CHOOSE = (
    "Name a backup datastore with --datastore: 'onedatastore list' shows them with the type bck."
    " If there is none, an administrator must create one with TYPE = BACKUP_DS"
)


def datastore_of(call: Call, vm: Vm, oid: int) -> Datastore:
    """Load the datastore ``oid``, and raise ``Failure`` unless it is a backup datastore.

    For a VM in incremental mode, -1 stands for the datastore of its last backup.
    """
    if oid == -1 and vm.backups.is_incremental:
        chain = Image.load(call.reader, vm.backups.chain)
        oid = chain.datastore_id if chain else int(vm.backups.config.get("LAST_DATASTORE_ID", -1))
    if oid == -1:
        raise not_found(Datastore.KIND.word, oid, f"No datastore was chosen. {_CHOOSE}")
    datastore = call.load(Datastore, oid)
    if not datastore.is_backup:
        cause = "Datastore needs to be of type BACKUP"
        raise action_error(f"{cause}. {_CHOOSE}", attribute="DATASTORE_ID", reason=cause)
    return datastore


def reserve(draft: Draft, vm: Vm, backup: Backup) -> Backup:
    """Create or choose a backup's image, lock it, and charge its owner for the disks' full size.

    A new image starts a new chain in ``vm.backups`` if increments are enabled and possible.
    Otherwise it ends the chain, unless that is another series'. Returns a copy of ``backup`` with
    its image, host, label and reserved size, for the caller to store.

    Raises:
        Failure: the datastore or a quota has no room, or the VM has too many backups. A VM on a
            real host also needs a disk to save, and a datastore that is not a dummy. The draft is
            unchanged then.
    """
    call = draft.call
    configured = settings.in_job(call, vm, backup.job)
    disks = settings.selected(configured)
    datastore = draft.edit(Datastore, backup.datastore)
    ids = settings.ids(disks)
    size_mb = sum(int(it["SIZE"]) for it in disks)
    _check(call, vm, datastore, size_mb)
    tracks = configured.backups.is_incremental and not settings.obstacle(disks, call)
    if tracks and not backup.reset and (image := _chain(draft, vm, backup, ids)):
        resize(draft, image, size_mb, check=True)
    else:
        image = _create(draft, vm, datastore, size_mb)
        image.backup_disk_ids = ids
        for name, value in attributes(call, vm, ids, backup.job).items():
            image.template.set(name, value)
        if tracks or not _is_of_another_series(call, vm, backup.job):
            vm.backups = vm.backups.without_chain()
        if tracks:
            vm.backups = vm.backups.configured(INCREMENTAL_BACKUP_ID=image.oid)
    image.state = State.LOCKED
    if tracks:
        vm.backups = vm.backups.configured(LAST_DATASTORE_ID=datastore.oid)
    label = f"{call.fresh[:10]}{draft.new_id(BACKUPS.name):06x}"
    host = vm.current_history.hid
    return backup._replace(image=image.oid, host=host, label=label, reserved_mb=size_mb)


def _is_of_another_series(call: Call, vm: Vm, job: int) -> bool:
    """Return True if the VM has a chain that is not of ``job``, and that may still be continued."""
    chain = call.peek(Image, vm.backups.chain)
    if chain is None or not call.has(Level.SAFE_DEFAULTS):
        return False
    maker = retention.job_of(chain, vm)
    is_active = objects.exists(call.reader, BackupJob.KIND, maker)
    return maker != job and (vm.backups.is_incremental if maker < 0 else is_active)


def attributes(call: Call, vm: Vm, disk_ids: set[int], job: int) -> dict[str, str]:
    """Return the template attributes for the image of a backup of the disks ``disk_ids``.

    They identify the saved disks and the backup's job. BACKUP_SELECTED_DISKS is YES if the backup
    leaves out an eligible disk that has an image.
    """
    image = Image(name="")
    eligible = settings.eligible(vm)
    saved = [disk for disk in eligible if int(disk["DISK_ID"]) in disk_ids]
    contents.record(image, saved)
    if call.has(Level.SAFE_DEFAULTS):
        image.template.set(BACKUP_MADE_BY, str(job))
    if any("IMAGE_ID" in disk and disk not in saved for disk in eligible):
        image.template.set("BACKUP_SELECTED_DISKS", "YES")
    return {name: image.template.get(name) for name in image.template.names()}


def release(draft: Draft, backup: Backup) -> None:
    """Refund the reserved size of a backup that stored nothing.

    Its image is set to READY if it holds earlier backups, and is deleted otherwise.
    """
    image = draft.edit(Image, backup.image)
    resize(draft, image, -backup.reserved_mb)
    unlock(draft, image)


def unlock(draft: Draft, image: Image) -> None:
    """Set an image to READY, or delete it if no backup has been stored in it."""
    if image.source:
        image.state = State.READY
    else:
        files.drop(draft, image)


def resize(draft: Draft, image: Image, growth_mb: int, *, check: bool = False) -> None:
    """Add ``growth_mb``, which may be negative, to an image's size and its owner's quota usage.

    With ``check``, raise ``Failure`` if that exceeds a quota.
    """
    quota = ("DATASTORE", str(image.datastore_id), "SIZE")
    usage.charge(draft, image.uid, image.gid, {quota: growth_mb}, check=check)
    image.size += growth_mb


def _check(call: Call, vm: Vm, datastore: Datastore, size_mb: int) -> None:
    """Raise ``Failure`` if the VM cannot be backed up to the datastore.

    It cannot if it has too many backups, or the datastore is too full. A VM on a real host also
    needs a disk to save, and a datastore that is not a dummy.
    """
    is_dummy = vm.current_history.vm_mad == DUMMY
    if not size_mb and not is_dummy:
        raise action_error(f"VM {vm.oid} has no disk to back up. See its {settings.NAME}")
    if datastore.is_dummy and not is_dummy:
        raise action_error(
            f"Datastore {datastore.oid} is a dummy, and would store nothing",
            attribute="DATASTORE_ID",
        )
    is_known = datastore.total_mb and datastores.space.is_checked(call, datastore)
    if is_known and size_mb > datastore.available_mb:
        raise action_error("Not enough free space on target datastore", attribute="DATASTORE_ID")
    if len(vm.backups.images) >= BACKUPS_MAX:
        raise action_error(f"A VM has {BACKUPS_MAX} backups at most. Delete some first")


def _chain(draft: Draft, vm: Vm, backup: Backup, disk_ids: set[int]) -> Image | None:
    """Return the image that can take the VM's next increment, if there is one."""
    if not vm.backups.checkpoint or vm.backups.chain not in vm.backups.images:
        return None
    image = draft.edit(Image, vm.backups.chain)
    fits = (
        (image.state, image.datastore_id, image.uid) == (State.READY, backup.datastore, vm.uid)
        and retention.job_of(image, vm) == backup.job
        and image.backup_disk_ids == disk_ids
        and 0 < len(image.increments) < INCREMENTS_MAX
        and backups.is_dummy(image) == (vm.current_history.vm_mad == DUMMY)
        and not backups.hold(draft.call, image)
    )
    return image if fits else None


def _create(draft: Draft, vm: Vm, datastore: Datastore, size_mb: int) -> Image:
    """Insert and return a new backup image for the VM's owner, and charge the owner's quota."""
    image = build(vm.oid, datastore, draft.call.now)
    image.uid = vm.uid
    image.uname = vm.uname
    image.gid = vm.gid
    image.gname = vm.gname
    image.size = size_mb
    usage.charge(draft, vm.uid, vm.gid, image.usage())
    insert(draft, image, vm.oid, datastore)
    return image


def backup_name(vm: int, date: int) -> str:
    """Return a backup image's name from a VM ID and a Unix time, such as ``7 01-Jan 12.30.00``."""
    time = datetime.fromtimestamp(date, UTC)
    return f"{vm} {time:%d}-{_MONTHS[time.month - 1]} {time:%H.%M.%S}"


def build(vm: int, datastore: Datastore, date: int) -> Image:
    """Return the image for a VM's backup, still without an owner and a size."""
    return Image(
        name=backup_name(vm, date),
        type=Type.BACKUP,
        persistent=True,
        regtime=date,
        modtime=date,
        format="raw",  # as in OpenNebula, although the files are qcow2
        datastore_id=datastore.oid,
        datastore=datastore.name,
    )


def insert(draft: Draft, image: Image, vm: int, datastore: Datastore) -> None:
    """Add a backup's image to its datastore, under a name that its owner does not use yet."""
    call = draft.call
    drafted = draft.row("names of new backups", set[str], lambda _: None)
    draft.insert(image)
    namesake = objects.named(call.reader, Image.KIND, image.name, image.uid)
    if namesake is not None or image.name in drafted:
        image.name += f" {image.oid}-{call.fresh[:6]}"
    drafted.add(image.name)
    image.vms.add(vm)
    datastore.images.add(image.oid)


@DELETED.of(Image)
def _forget(draft: Draft, image: Image) -> None:
    """Remove a deleted backup image from its VM's list of backups. Ignore other kinds of image.

    If the image was the VM's chain, the next backup will be a full one.
    """
    for oid in image.vms if image.is_backup else ():
        draft.delete(REFERENCES, "IMAGE/VMS", image.oid, oid)
        if objects.exists(draft.call.reader, Vm.KIND, oid):
            vm = draft.edit(Vm, oid)
            vm.backups = replace(vm.backups, images=vm.backups.images - {image.oid})
            if vm.backups.chain == image.oid:
                vm.backups = vm.backups.without_chain()
