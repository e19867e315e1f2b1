"""Console forms that take, revert to and delete a VM's system snapshots and disk snapshots.

To revert or delete, ``item`` is the ID of the system snapshot, or of the snapshot's disk.
"""

from collections.abc import Iterator
from typing import ClassVar

from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option
from oned.console.forms.vm_base import VmForm, disk_name
from oned.console.views.vm_parts import has_local_disks
from oned.model.calls.failures import action_error
from oned.resources.vms.storage import disks

_NAME = Field("NAME", "Name")


def disk_field(form: VmForm) -> Field:
    """Build the field that selects a writable disk. Raise ``Failure`` if the VM has none.

    Volatile disks, which have no snapshots, come last.
    """
    writable = [disk for disk in form.vm.spec.vectors("DISK") if not disks.is_read_only(disk)]
    if not writable:
        raise action_error("The VM has no writable disk")
    writable.sort(key=lambda disk: not disks.has_image(disk))
    options = [Option(disk["DISK_ID"], disk_name(disk)) for disk in writable]
    return Field(
        "DISK_ID", "Disk", is_required=True, options=options, supplies=("SCHED_ACTION/ARGS",)
    )


class TakeSystemSnapshot(VmForm):
    NAME = "vm-snapshot-create"
    TITLE = "Take system snapshot"

    def fields(self) -> Iterator[Field]:
        """Ask for an optional name."""
        yield _NAME

    def notes(self) -> list[str]:
        """Return notes on the guest's pause, and on the operations that the snapshot will block."""
        notes = [
            (
                "The guest is paused while its memory and disks are saved. As long as the snapshot"
                " exists, you cannot resize or revert a disk, or restore a backup."
            )
        ]
        if has_local_disks(self.viewer, self.vm):
            notes.append(
                "The disks are on the host, so the VM then cannot migrate live, and flushing the"
                " host leaves it there. A disk snapshot has none of these limits."
            )
        return notes

    def call(self) -> ApiCall:
        return ApiCall("one.vm.snapshotcreate", self.id, self.values["NAME"])


class RevertSystemSnapshot(VmForm):
    NAME = "vm-snapshot-revert"
    TITLE = "Revert"
    WARNING = "The VM loses all changes to its memory and disks since this snapshot."

    def call(self) -> ApiCall:
        return ApiCall("one.vm.snapshotrevert", self.id, self.item)


class DeleteSystemSnapshot(VmForm):
    NAME = "vm-snapshot-delete"
    TITLE = "Delete"
    WARNING = "The VM can no longer be reverted to this snapshot."

    def call(self) -> ApiCall:
        return ApiCall("one.vm.snapshotdelete", self.id, self.item)


class TakeDiskSnapshot(VmForm):
    NAME = "vm-disk-snapshot-create"
    TITLE = "Take disk snapshot"

    def fields(self) -> Iterator[Field]:
        """Ask for the disk, and for an optional name."""
        yield disk_field(self)
        yield _NAME

    def call(self) -> ApiCall:
        disk = self.number("DISK_ID")
        name = self.values["NAME"]
        return ApiCall("one.vm.disksnapshotcreate", self.id, disk, name)


class _OfDiskSnapshot(VmForm):
    METHOD: ClassVar[str]

    def fields(self) -> Iterator[Field]:
        """Yield a hidden field, in which the page passes the snapshot's ID."""
        yield Field("SNAPSHOT_ID", "Snapshot", control="hidden")

    def call(self) -> ApiCall:
        """Build a call of the subclass's ``METHOD`` with the IDs of the VM, disk and snapshot."""
        return ApiCall(self.METHOD, self.id, self.item, self.number("SNAPSHOT_ID"))


class RevertDiskSnapshot(_OfDiskSnapshot):
    NAME = "vm-disk-snapshot-revert"
    TITLE = "Revert"
    METHOD = "one.vm.disksnapshotrevert"
    WARNING = "The disk loses all changes since this snapshot. Other disks stay as they are."


class DeleteDiskSnapshot(_OfDiskSnapshot):
    NAME = "vm-disk-snapshot-delete"
    TITLE = "Delete"
    METHOD = "one.vm.disksnapshotdelete"
    WARNING = "The disk can no longer be reverted to this snapshot."
