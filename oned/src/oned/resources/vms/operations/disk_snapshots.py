"""``one.vm.disksnapshotcreate``, ``-revert``, ``-delete`` and ``-rename``."""

from oned.agent.protocol import Result, Work
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.vm_states import State
from oned.resources.vms import lifecycle
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.lifecycle import ABORT, COMMIT, COPY_SECONDS, Kind, Next, Run, step
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.steps.snapshots import checks, methods, records
from oned.resources.vms.steps.snapshots.change import DiskChange
from oned.resources.vms.storage import disks

_RIGHT = "disk-snapshot"
_CREATING = {
    State.RUNNING: State.DISK_SNAPSHOT,
    State.POWEROFF: State.DISK_SNAPSHOT_POWEROFF,
    State.SUSPENDED: State.DISK_SNAPSHOT_SUSPENDED,
}
_DELETING = {
    State.RUNNING: State.DISK_SNAPSHOT_DELETE,
    State.POWEROFF: State.DISK_SNAPSHOT_DELETE_POWEROFF,
    State.SUSPENDED: State.DISK_SNAPSHOT_DELETE_SUSPENDED,
}
_HISTORY_CREATE = 25
_HISTORY_DELETE = 26
_HISTORY_REVERT = 41


class CreateDiskSnapshot(DiskChange):
    """Record a disk's content, as a child of its active snapshot."""

    KIND = Kind("disk-snapshot-create", begins_in=tuple(_CREATING))

    name: str
    snapshot_id: int = -1

    def begin(self, run: Run) -> Next:
        """Validate the request, reserve space, record the snapshot, and continue with
        ``create``.
        """
        disk = self.disk(run)
        tree = self.tree(run)
        if "IMAGE_ID" not in disk:
            raise action_error("Cannot make snapshots on volatile disks", attribute="DISK_ID")
        if disks.is_read_only(disk):
            raise action_error("Cannot make snapshots on readonly disks", attribute="DISK_ID")
        if not (backend := checks.backend(run, disk)).can_snapshot:
            raise action_error(
                "The disk's datastore does not support snapshots", attribute="DISK_ID"
            )
        if "PERSISTENT" in disk and not backend.can_snapshot_persistent:
            raise action_error(
                "The disk's datastore cannot keep snapshots of a persistent image",
                attribute="DISK_ID",
            )
        checks.name(self.name)
        checks.count(run.vm)
        checks.image_rights(run, disk)
        checks.reserve_space(run, disk, int(disk["SIZE"]))
        run.split_record(_HISTORY_CREATE)
        self.snapshot_id = tree.next_id
        tree = tree.add(self.name, int(disk["SIZE"]), run.call.now)
        records.set_tree(run.draft, run.vm, self.disk_id, tree, check=True)
        return self.create

    @step(_CREATING, seconds=COPY_SECONDS)
    def create(self, run: Run) -> Work:
        """Create the snapshot. A running guest keeps running."""
        return self.order(run, "create-disk-snapshot", self.snapshot_id)

    @create.result
    def created(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise have the host clean up and inspect the disk."""
        return self.after(result)

    def conclude(self, _run: Run, _found: Result) -> Next:
        """After an error, continue with ``discard``, whatever the host has found."""
        return self.discard

    @step(None, seconds=COPY_SECONDS)
    def discard(self, run: Run) -> Work:
        """After an error, delete the new snapshot, whether or not it is complete."""
        return self.order(run, "delete-disk-snapshot", self.snapshot_id)

    @discard.result
    def discarded(self, _run: Run, _result: Result) -> Next:
        """Abort, whether or not the snapshot could be deleted."""
        return ABORT

    def commit(self, run: Run) -> State:
        """Make the new snapshot the active one, and return the state that the VM began in."""
        records.set_tree(run.draft, run.vm, self.disk_id, self.tree(run).activate(self.snapshot_id))
        return run.began_in

    def abort(self, run: Run) -> State:
        """Remove the new snapshot's record, and return the state that the VM began in."""
        records.set_tree(run.draft, run.vm, self.disk_id, self.tree(run).remove(self.snapshot_id))
        return run.began_in


class RevertDiskSnapshot(DiskChange):
    """Give a disk the content and size of a snapshot. All snapshots stay."""

    KIND = Kind("disk-snapshot-revert", begins_in=(State.POWEROFF,))

    snapshot_id: int
    size_mb: int = 0
    """The disk's size as last known. The larger of this and the snapshot's is reserved."""

    def begin(self, run: Run) -> Next:
        """Validate the request, reserve space if the disk will grow, and continue with ``revert``.

        Also start a new history record. The next backup will be a full one if backups include this
        disk.
        """
        disk = self.disk(run)
        _require_snapshot(run.vm, self.disk_id, self.snapshot_id)
        if disks.is_read_only(disk):
            raise action_error("A read-only disk cannot be reverted")
        checks.no_system_snapshots(run.vm, "revert a disk")
        run.split_record(_HISTORY_REVERT)
        backups.rewrite_disk(run.call, run.vm, self.disk_id)
        self.size_mb = int(disk["SIZE"])
        wanted_mb = self.tree(run).get(self.snapshot_id).size
        if wanted_mb > self.size_mb:
            checks.reserve_space(run, disk, wanted_mb - self.size_mb)
            records.set_size(run.draft, run.vm, self.disk_id, wanted_mb, check=True)
        return self.revert

    @step(State.DISK_SNAPSHOT_REVERT_POWEROFF, seconds=COPY_SECONDS)
    def revert(self, run: Run) -> Work:
        """Replace the disk's content with the snapshot's."""
        return self.order(run, "revert-disk-snapshot", self.snapshot_id)

    @revert.result
    def reverted(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise have the host clean up and report the disk's size."""
        return self.after(result)

    def conclude(self, _run: Run, found: Result) -> Next:
        """After an error, remember the disk's size as the host has found it, and abort."""
        self.size_mb = found["size_mb"]
        return ABORT

    def commit(self, run: Run) -> State:
        """Record the snapshot as the active one, and its size as the disk's size.

        Returns the state that the VM began in.
        """
        tree = self.tree(run).activate(self.snapshot_id)
        records.set_tree(run.draft, run.vm, self.disk_id, tree)
        records.set_size(run.draft, run.vm, self.disk_id, tree.get(self.snapshot_id).size)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Record the disk's last known size, and return the state that the VM began in."""
        records.set_size(run.draft, run.vm, self.disk_id, self.size_mb)
        return run.began_in


class DeleteDiskSnapshot(DiskChange):
    """Delete any snapshot of a disk. Its parent takes over its children."""

    KIND = Kind("disk-snapshot-delete", begins_in=tuple(_DELETING))

    snapshot_id: int

    def begin(self, run: Run) -> Next:
        """Check that the snapshot exists and may be deleted, and continue with ``delete``."""
        _require_snapshot(run.vm, self.disk_id, self.snapshot_id)
        if disks.is_read_only(self.disk(run)):
            raise action_error("The snapshots of a read-only disk cannot be deleted")
        checks.image_rights(run, self.disk(run))
        return self.delete

    @step(_DELETING, seconds=COPY_SECONDS)
    def delete(self, run: Run) -> Work:
        """Delete the snapshot's data."""
        return self.order(run, "delete-disk-snapshot", self.snapshot_id)

    @delete.result
    def deleted(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise have the host clean up and list the disk's snapshots."""
        return self.after(result)

    def conclude(self, _run: Run, found: Result) -> Next:
        """After an error, commit if the host has found the snapshot gone, or else abort."""
        return ABORT if self.snapshot_id in found["details"]["snapshots"] else COMMIT

    def commit(self, run: Run) -> State:
        """Start a new history record, remove the snapshot's entry, and return the former state."""
        run.split_record(_HISTORY_DELETE)
        self.abandon(run)
        return run.began_in

    def abandon(self, run: Run) -> None:
        """Remove the snapshot's entry from the VM and from a persistent image.

        The data may be gone, so the image must not keep listing it.
        """
        records.set_tree(run.draft, run.vm, self.disk_id, self.tree(run).remove(self.snapshot_id))


def register(registry: Registry) -> None:
    name = string("name")
    snapshot = integer("snapshot_id")
    for verb, handler, summary, parameters in (
        ("create", _create, "Take a snapshot of a disk, and return its ID", (name,)),
        ("revert", _revert, "Revert a disk of a VM that is powered off", (snapshot,)),
        ("delete", _delete, "Delete a disk snapshot", (snapshot,)),
        ("rename", _rename, "Rename a disk snapshot", (snapshot, name)),
    ):
        methods.declare(
            registry, f"disksnapshot{verb}", handler, summary, integer("disk_id"), *parameters
        )


def _create(call: Call, oid: int, disk_id: int, name: str) -> int:
    """Begin to take a snapshot of a disk, and return the snapshot's ID."""
    operation = CreateDiskSnapshot(disk_id=disk_id, name=name)
    methods.start(call, oid, _RIGHT, operation, "Could not create a new snapshot for")
    return operation.snapshot_id


def _revert(call: Call, oid: int, disk_id: int, snapshot_id: int) -> int:
    """Begin to revert a disk to a snapshot, and return the VM's ID."""
    operation = RevertDiskSnapshot(disk_id=disk_id, snapshot_id=snapshot_id)
    return methods.start(call, oid, _RIGHT, operation, "Could not revert to disk snapshot for")


def _delete(call: Call, oid: int, disk_id: int, snapshot_id: int) -> int:
    """Begin to delete a disk snapshot, and return the VM's ID."""
    operation = DeleteDiskSnapshot(disk_id=disk_id, snapshot_id=snapshot_id)
    return methods.start(call, oid, _RIGHT, operation, "Could not delete disk snapshot from")


def _rename(call: Call, oid: int, disk_id: int, snapshot_id: int, name: str) -> int:
    """Rename a disk snapshot, also in a persistent image, and return the VM's ID."""
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, _RIGHT))
    if not vm.lifecycle_state.exists:  # Its persistent image may belong to another VM by now.
        raise action_error(f"Could not rename disk snapshot of VM {oid}, wrong state DONE.")
    _require_snapshot(vm, disk_id, snapshot_id)
    checks.name(name)
    with Draft(call) as draft:
        renamed = records.tree(vm, disk_id).rename(snapshot_id, name)
        records.set_tree(draft, draft.edit(Vm, oid), disk_id, renamed)
    return oid


def _require_snapshot(vm: Vm, disk_id: int, snapshot_id: int) -> None:
    """Raise ``Failure`` unless the VM has this disk, and the disk has this snapshot."""
    devices.require_disk(vm, disk_id)
    if snapshot_id not in records.tree(vm, disk_id).ids:
        raise action_error("Snapshot does not exist", attribute="SNAPSHOT_ID")
