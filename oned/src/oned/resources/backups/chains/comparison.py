"""Compares one directory of a backup datastore with the zone's images, and stores what differs.

This is part of the survey that follows a restore of the zone; until it ends, backups are held
unchanged.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import transient
from oned.model.pools.objects import NO_OID
from oned.model.tables import counters
from oned.resources.backups.chains import assembly, rows
from oned.resources.backups.chains.rows import ChainDifference, Change
from oned.resources.backups.chains.stored import Stored
from oned.resources.datastores import Datastore, unverified
from oned.resources.images import Image, State, backups
from oned.resources.images.increments import Increment
from oned.resources.vms.backups.images import backup_name
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.model import Vm

DIRECTORY = re.compile(r"(job_)?(0|[1-9][0-9]{0,9})")
"""The names of the directories that hold backups."""

LEFT_MAX = 256
"""If more directories or images than this could not be compared, the whole datastore stays held."""


class Directory(NamedTuple):
    """A directory of a backup datastore, with the images that it had when the survey began."""

    datastore: int
    name: str
    images: tuple[int, ...] = ()


def directory_of(call: Call, oid: int) -> str:
    """Return the directory with the files of a backup image; empty if it has none."""
    image = Image.load(call.reader, oid)
    return backups.directory(call, image) if image and _has_files(image) else ""


def known_sources(call: Call, directory: Directory) -> set[str]:
    """Return the sources of the backups that the zone's images list in a directory.

    Raises:
        Failure: a backup is writing to the directory, so it must be compared later.
    """
    return {link["source"] for image in _images(call, directory) for link in backups.chain(image)}


def record(
    call: Call,
    directory: Directory,
    known: Collection[str],
    labels: Mapping[str, str],
    later: Sequence[Stored],
) -> None:
    """Store, for each VM, how the backups in a directory differ from the zone's images.

    Images that differ stay held, and those that lack files go to ERROR. If anything changes, the
    counter of VM IDs is raised too, so that no new VM gets the ID that these backups belong to.

    Args:
        call: the leader's call.
        directory: the directory that was listed.
        known: the result of ``known_sources`` from before the listing.
        labels: the label of each backup in the directory, by source.
        later: the directory's backups that no image lists.

    Raises:
        Failure: the zone has changed the directory meanwhile, so it must be listed again.
    """
    if known_sources(call, directory) != known:
        raise transient("Its backups have changed during the survey")
    images = [image for image in _images(call, directory) if image.state != State.DELETE]
    names = {backup.origin.vm: backup.origin.name for backup in later if backup.origin}
    draft = Draft(call)
    last_vm = NO_OID
    for oid in sorted({*names, *map(backups.saved_vm, images)}):
        if directory.name.isdecimal() and directory.name != str(oid):
            continue
        vm = Vm.load(call.reader, oid)
        own_images = [image for image in images if backups.saved_vm(image) == oid]
        own_later = [backup for backup in later if _is_of(backup, oid, vm)]
        changes = tuple(_compare(own_images, labels, own_later))
        name = vm.name if vm else names.get(oid, "")
        rows.save(draft, ChainDifference(oid, name, directory.datastore, directory.name, changes))
        last_vm = oid
    for image in images:
        if not image.has_failed and any(
            link["source"] not in labels for link in backups.chain(image)
        ):
            message = "Its files were merged or deleted after the zone's restored point."
            draft.edit(Image, image.oid).fail(f"{message} See 'onezone reclaim'", call.now)
    if any(write.before != write.after for write in draft.changes()):
        draft.commit(counters.raise_to(Vm.KIND.table, last_vm))  # No new VM gets these backups.


def conclude(call: Call, datastore: int, error: str, left: Sequence[Directory]) -> None:
    """End a datastore's survey if ``error`` is empty. Otherwise store the error.

    ``left`` lists the directories that could not be compared. If they are few, only they stay held.
    """
    survey = unverified.load(call.reader, datastore)
    if survey is None:
        return
    changed = replace(survey, error=error)
    images = tuple(image for directory in left for image in directory.images)
    if 0 < max(len(left), len(images)) <= LEFT_MAX:
        names = tuple(directory.name for directory in left)
        changed = replace(changed, directories=names, images=images)
    if not error:
        with Draft(call) as draft:
            unverified.end(draft, call.view(Datastore, datastore))
    elif changed != survey:
        with Draft(call) as draft:
            unverified.save(draft, changed)


def _images(call: Call, directory: Directory) -> list[Image]:
    """Load the backup images whose files are in ``directory``, ordered by ID.

    Raises a transient failure while the directory's VM is being backed up.
    """
    ids = set(directory.images)
    if directory.name.isdecimal():
        vm = Vm.load(call.reader, int(directory.name))
        ids |= vm.backups.images if vm else backups.of_vm(call.reader, int(directory.name))
        if vm and (backup := BACKUPS.get(call.reader, vm.oid)) and not backup.is_waiting:
            raise transient(f"VM {vm.oid} is being backed up")
    return [
        image
        for oid in sorted(ids)
        if (image := Image.load(call.reader, oid))
        and _has_files(image)
        and image.datastore_id == directory.datastore
        and backups.directory(call, image) == directory.name
    ]


def _has_files(image: Image) -> bool:
    """Return True if the image is a backup with real files, not an unfinished or dummy one."""
    return image.is_backup and bool(image.source) and not backups.is_dummy(image)


def _is_of(backup: Stored, oid: int, vm: Vm | None) -> bool:
    """Return True if a backup that no image lists was taken of VM ``oid``.

    ``vm`` is that VM, if it exists. Its creation time must match too, since an ID may have been
    reused.
    """
    origin = backup.origin
    return origin is not None and origin.vm == oid and (vm is None or vm.stime == origin.created)


def _compare(
    images: Sequence[Image], labels: Mapping[str, str], later: Sequence[Stored]
) -> Iterator[Change]:
    """Yield the changes that make one VM's images match its backups in the datastore.

    Existing images come first, then the images to add, oldest first. ``labels`` maps the source of
    each backup in the directory to its label. ``later`` holds the VM's backups that no image lists.
    """
    remaining = [backup for image in images for backup in _remaining(image, labels)]
    emptied = {image.oid for image in images} - {backup.image for backup in remaining}
    chains: dict[int, list[Stored]] = {}
    unknown = []
    for chain in assembly.assemble([*remaining, *later]):
        sharing = {backup.image for backup in chain if not backup.origin}
        named = {backup.origin.chain for backup in chain if backup.origin} & emptied
        if owners := (sharing or named) - chains.keys():
            chains[min(owners)] = chain
        else:
            unknown.append(chain)
    for image in images:
        if chain := chains.get(image.oid, []):
            if reason := _describe(image, chain):
                yield _change(f"backup {image.oid} {reason}", image.oid, chain)
        elif image.oid not in emptied:
            yield Change(f"backup {image.oid} has lost its full copy", image.oid)
        else:
            yield Change(f"backup {image.oid} was deleted", image.oid, has_files=False)
    for chain in sorted(unknown, key=lambda chain: chain[-1].increment.date):
        if origin := chain[-1].origin:  # The others are what a merge was about to delete.
            change = _change("", NO_OID, chain)
            name = backup_name(origin.vm, change.increments[0].date)
            yield replace(change, reason=f'backup "{name}" is new')


def _remaining(image: Image, labels: Mapping[str, str]) -> Iterator[Stored]:
    """Yield the backups of an image that still exist, that is, whose source is in ``labels``.

    A backup without a label gets its source as its label.
    """
    parent = ""
    for increment in image.increments or [Increment(0, image.source, image.size, image.regtime)]:
        label = labels.get(increment.source) or increment.source
        if increment.source in labels:
            yield Stored(increment, label, parent, image=image.oid)
        parent = label


def _describe(image: Image, chain: Sequence[Stored]) -> str:
    """Describe how the stored ``chain`` differs from what the image lists; "" if it does not.

    A failed image that matches is described as complete again.
    """
    listed = backups.chain(image)
    first = chain[0].increment
    last = chain[-1].increment
    if [link["source"] for link in listed] == [backup.increment.source for backup in chain]:
        return "is complete again" if image.has_failed else ""
    events = {
        "extended": last.id > listed[-1]["id"],
        "merged": first.source != image.source,
        "shortened": last.id < listed[-1]["id"],
    }
    happened = " and ".join(event for event, is_true in events.items() if is_true) or "changed"
    return f"was {happened}: it has the increments {first.id} to {last.id}"


def _change(reason: str, image: int, chain: Sequence[Stored]) -> Change:
    """Build the ``Change`` that gives an image (-1 for a new one) the increments of ``chain``."""
    last = chain[-1]
    is_tracked = last.origin is not None and last.origin.chain != NO_OID and not last.merged_by
    increments = tuple(backup.increment for backup in chain)
    if len(chain) > 1 and increments[0].date > increments[1].date:  # That is the date of a merge.
        increments = (increments[0]._replace(date=increments[1].date), *increments[1:])
    return Change(reason, image, increments, last.origin, last.label if is_tracked else "")
