"""The base of the operations on one disk's data."""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.disks import ChangeDisk, Verb
from oned.resources.images.snapshot_tree import Tree
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    Next,
    Operation,
    Run,
    step,
    work,
)
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import disks, volumes
from oned.template import Vector


class DiskChange(Operation):
    """One order changes the disk. If it fails, another one cleans up and reports what is there."""

    disk_id: int

    def disk(self, run: Run) -> Vector:
        """Return the DISK that the operation changes, or raise ``Failure`` if it does not exist."""
        return devices.require_disk(run.vm, self.disk_id)

    def tree(self, run: Run) -> Tree:
        """Return the tree of the disk's snapshots."""
        return records.tree(run.vm, self.disk_id)

    def order(self, run: Run, action: Verb, snapshot: int = -1) -> ChangeDisk:
        """Build the host's work for an action on the disk, or on a ``snapshot`` unless that is
        -1.
        """
        disk = self.disk(run)
        wanted = ChangeDisk(
            action=action,
            machine=work.machine(run.call, run.vm),
            disk=volumes.reference(run.call, disk),
            device="" if disks.is_read_only(disk) else disk["TARGET"],
        )
        if snapshot >= 0:
            wanted["snapshot"] = snapshot
        return wanted

    @step(None, seconds=COPY_SECONDS)
    def settle(self, run: Run) -> Work:
        """After an error or `recover --failure`: clean up, and inspect the disk."""
        return self.order(run, "settle-disk")

    @settle.result
    def settled(self, run: Run, result: Result) -> Next:
        """After the clean-up, let ``conclude`` choose how to continue from the disk's reported
        state.

        Abort if the host has reported no state. Repeat ``settle`` if it was interrupted.
        """
        if result["outcome"] not in ("done", "failed"):
            return self.settle
        return self.conclude(run, result) if "details" in result else ABORT

    def after(self, result: Result) -> Next:
        """Return ``COMMIT`` for a successful result, and otherwise the clean-up step ``settle``."""
        return COMMIT if result["outcome"] == "done" else self.settle

    def conclude(self, _run: Run, _found: Result, /) -> Next:
        """Return how to continue after an error, given the disk's actual size and snapshots.

        The default is ``ABORT``.
        """
        return ABORT

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with ``settle`` for ``--failure``.

        No step is skipped: a change counts as done only when the host confirms it.
        """
        return self.retry(run) if success else self.settle

    def abandon(self, run: Run) -> None:
        """Undo the operation's changes to the database, as ``abort`` does."""
        self.abort(run)
