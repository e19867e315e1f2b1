"""Stores the differences between a VM's backup images and the files in their datastore.

They are found after a restore of the zone. The affected images are held (not extended, merged or
deleted) until an administrator reclaims the difference, which applies it.
"""

import msgspec

from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.pools.objects import NO_OID
from oned.model.tables.entry import Reader
from oned.resources.backups.chains.stored import Origin
from oned.resources.datastores import Datastore, unverified
from oned.resources.images.increments import Increment

_PREFIX = "RESTORE_BACKUP_CHAINS_"


class Change(msgspec.Struct, frozen=True):
    """What one backup image must become.

    Attributes:
        image: -1 for a backup that the zone does not know.
        increments: those that can be restored; a full backup counts as one.
        origin: that of the last increment, if the zone does not know it.
        checkpoint: the label from which the chain can be continued, if there is one.
        has_files: some of the image's files are left, even if none can be restored.
    """

    reason: str
    image: int = NO_OID
    increments: tuple[Increment, ...] = ()
    origin: Origin | None = None
    checkpoint: str = ""
    has_files: bool = True


class ChainDifference(msgspec.Struct, frozen=True):
    """How the backups of one VM differ in one directory of a datastore, the oldest first."""

    vm: int
    vm_name: str
    datastore: int
    directory: str
    changes: tuple[Change, ...]

    @property
    def reasons(self) -> list[str]:
        """A description of what differs, for each affected backup image."""
        return [change.reason for change in self.changes]

    @property
    def key(self) -> str:
        """The row's key, which sorts by VM: the VM's ID, the datastore's ID and the directory."""
        return f"{self.vm:010}_{self.datastore}_{self.directory}"


_ROWS = JsonRows(_PREFIX, ChainDifference)


def differences(reader: Reader, vm: int | None = None) -> list[ChainDifference]:
    """List the differences that wait to be reclaimed, of one VM or of all."""
    chosen = _ROWS if vm is None else JsonRows(f"{_PREFIX}{vm:010}_", ChainDifference)
    return chosen.values(reader)


def differing_vms(reader: Reader) -> set[int]:
    """Return the IDs of the VMs whose backups differ, without reading the differences."""
    return {int(key.partition("_")[0]) for key in JsonRows(_PREFIX, ChainDifference).keys(reader)}


def save(draft: Draft, difference: ChainDifference) -> None:
    """Store a difference, replacing the former one, and hold its images.

    A difference without changes only deletes the former one.
    """
    delete(draft, difference)
    if difference.changes:
        _ROWS.put(draft, difference.key, difference)
    for change in difference.changes:
        if change.image != NO_OID:
            unverified.DIFFERING.put(draft, change.image, True)


def delete(draft: Draft, difference: ChainDifference) -> ChainDifference | None:
    """Delete a difference and release its images. Return the stored version, or None if gone."""
    if current := _ROWS.drafted(draft, difference.key):
        _ROWS.put(draft, current.key, None)
        for change in current.changes:
            unverified.DIFFERING.put(draft, change.image, None)
    return current


@DELETED.of(Datastore)
def _forget(draft: Draft, datastore: Datastore) -> None:
    """Delete the differences of a deleted datastore."""
    for difference in differences(draft.call.reader):
        if difference.datastore == datastore.oid:
            delete(draft, difference)
