"""Updates a VM's backup images to match their datastore, after the zone was restored.

A difference lists the changes that the survey of the datastore has found. A VM's chain is the image
that its next incremental backup extends, starting from a checkpoint. No file is changed.
"""

from dataclasses import replace

from oned.model.access.callers import ONEADMIN
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import usage
from oned.model.pools import objects
from oned.model.pools.objects import NO_OID
from oned.resources.backups.chains import rows
from oned.resources.backups.chains.rows import ChainDifference, Change
from oned.resources.backups.chains.stored import Origin
from oned.resources.datastores import Datastore
from oned.resources.images import Image, backups, files
from oned.resources.settings.backup_settings import NO_BACKUPS
from oned.resources.vms.backups import images
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.model import Vm

_CHAIN = ("INCREMENTAL_BACKUP_ID", "LAST_INCREMENT_ID", "LAST_BACKUP_ID", "LAST_DATASTORE_ID")


def preview(call: Call, difference: ChainDifference, reclaimed: Vm | None = None) -> list[str]:
    """Return one line for each image in ``difference``: what differs, and how it would be fixed.

    ``reclaimed`` is the VM as it will be by then, if it is reclaimed first.
    """
    vm = reclaimed or call.peek(Vm, difference.vm)
    lines = []
    for change in difference.changes:
        if change.image == NO_OID and change.origin:
            user, _ = _heir(call, change.origin, change.increments[-1].date, vm)
            action = f"add it for {user.name}"
        elif change.increments:
            action = "update its image"
        else:
            action = "keep its image in ERROR" if change.has_files else "remove its image"
        lines.append(f"{change.reason}; {action}")
    return lines


def unknown_accounts(call: Call, difference: ChainDifference) -> list[str]:
    """Name the users and groups that own a difference's new backups, and that the zone lacks."""
    names = set()
    for change in difference.changes:
        if change.image == NO_OID and (origin := change.origin):
            user, group = _owner(call, origin)
            if user.name != origin.user.name:
                names.add(f"user {origin.user.name}")
            elif group.name != origin.group.name:
                names.add(f"group {origin.group.name}")
    return sorted(names)


def reclaim(draft: Draft, difference: ChainDifference) -> None:
    """Update, add and remove images as a difference says, and delete the difference.

    The VM's list of backups and its chain are updated too. Does nothing if the difference is no
    longer stored. Quotas are charged without a check, since the files exist.

    Raises:
        Failure: a backup whose image must be removed is being restored.
    """
    call = draft.call
    current = rows.delete(draft, difference)
    vm = None
    if current and objects.exists(call.reader, Vm.KIND, current.vm):
        vm = draft.edit(Vm, current.vm)
    for change in current.changes if current else ():
        if objects.exists(call.reader, Image.KIND, change.image):
            image = draft.edit(Image, change.image)
        elif change.origin:
            owner = _heir(call, change.origin, change.increments[-1].date, vm)
            image = _add(draft, difference, owner, change.increments[0].date)
        else:
            continue
        if vm and vm.backups.chain == image.oid and image.increments[-1:] != change.increments[-1:]:
            vm.backups = vm.backups.without_chain()
        if change.increments:
            _update(draft, image, change)
            if vm:
                _link(draft, vm, image, change.checkpoint)
        elif change.has_files:
            image.fail("Its full copy is missing, so it can only be deleted", call.now)
        else:
            backups.check_unused(call, image)
            files.drop(draft, image)


def relink(draft: Draft, vm: Vm) -> None:
    """Set the backup images, chain and backup job in ``vm.backups`` from this zone's database.

    ``vm`` was recovered from the copy of its metadata that is stored beside its disks. That copy's
    checkpoint may be ahead of the zone's chain, and an increment from there would lack the changes
    in between. If ``vm`` has no chain, it gets none.
    """
    reader = draft.call.reader
    if former := Vm.load(reader, vm.oid):
        known = former.backups
    else:
        known = replace(NO_BACKUPS, images=frozenset(backups.of_vm(reader, vm.oid)))
    own = replace(vm.backups.without_chain(), images=known.images)
    if NO_OID not in (known.chain, vm.backups.chain):
        own = own.configured(**{name: known.config.get(name, "") for name in _CHAIN})
    vm.backups = own.configured(BACKUP_JOB_ID=known.config.get("BACKUP_JOB_ID", ""))


def _owner(call: Call, origin: Origin) -> tuple[User, Group]:
    """Return the user and group who had the VM when a recovered backup was made.

    The original accounts count only if both ID and name still match, since an ID may have been
    reused. The fallbacks are oneadmin for the user, and the user's primary group.
    """
    user = User.load(call.reader, origin.user.oid)
    group = Group.load(call.reader, origin.group.oid)
    if user is None or user.name != origin.user.name:
        return call.view(User, ONEADMIN), call.view(Group, ONEADMIN)
    return user, group if group and group.name == origin.group.name else call.view(Group, user.gid)


def _heir(call: Call, origin: Origin, date: int, vm: Vm | None) -> tuple[User, Group]:
    """Return the user and group who get a backup that was found, and was stored at ``date``.

    Backups follow their VM, so those are the VM's, if what the zone knows of it is not older than
    the backup. Otherwise the backup has the later word.
    """
    record = vm.record if vm and vm.stime == origin.created else None
    if vm and record and max(record.stime, record.etime) >= date:
        user, group = call.peek(User, vm.uid), call.peek(Group, vm.gid)
        if user and group:
            return user, group
    return _owner(call, origin)


def _add(draft: Draft, difference: ChainDifference, owner: tuple[User, Group], date: int) -> Image:
    """Insert and return the image for a newly found backup, and charge its owner's quotas."""
    user, group = owner
    datastore = draft.edit(Datastore, difference.datastore)
    image = images.build(difference.vm, datastore, date)
    image.uid = user.oid
    image.uname = user.name
    image.gid = group.oid
    image.gname = group.name
    if not difference.directory.isdecimal():
        image.template.set("BACKUP_JOB_ID", difference.directory.removeprefix("job_"))
    usage.charge(draft, image.uid, image.gid, image.usage(), check=False)
    images.insert(draft, image, difference.vm, datastore)
    return image


def _update(draft: Draft, image: Image, change: Change) -> None:
    """Give an image the increments, size and attributes of ``change``, and make it ready.

    The change in size is applied to the owner's quota usage.
    """
    if change.origin:
        image.backup_disk_ids = set(change.origin.disk_ids)
        for name, value in change.origin.template.items():
            image.template.set(name, value)
    dates = {increment.id: increment.date for increment in image.increments}
    if dates or (change.origin and change.origin.chain != NO_OID):
        image.increments = tuple(
            increment._replace(date=dates.get(increment.id, increment.date))
            for increment in change.increments
        )
    image.source, image.modtime = change.increments[0].source, change.increments[-1].date
    images.resize(draft, image, sum(increment.size for increment in change.increments) - image.size)
    image.make_ready()


def _link(draft: Draft, vm: Vm, image: Image, checkpoint: str) -> None:
    """Add an image to its VM's backups, and make it the VM's chain if possible.

    That needs a checkpoint, no running backup and no newer chain. A wrong guess
    is safe: a host that lacks the checkpoint makes a full backup.
    """
    vm.backups = replace(vm.backups, images=vm.backups.images | {image.oid})
    running = draft.get(BACKUPS, vm.oid)
    if not checkpoint or (running and not running.is_waiting):
        return
    if vm.backups.chain == NO_OID or draft.edit(Image, vm.backups.chain).modtime <= image.modtime:
        values = image.oid, image.increments[-1].id, checkpoint, image.datastore_id
        vm.backups = vm.backups.configured(**dict(zip(_CHAIN, values, strict=True)))
