"""Detaches a disk from a VM, for ``one.vm.detach``."""

from oned.agent.protocol import Result, Work
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, integer
from oned.model.vm_states import State
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    Kind,
    Next,
    Operation,
    Run,
    step,
)
from oned.resources.vms.steps.hotplug import devices, methods, orders
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import volumes

_STATE = {State.RUNNING: State.HOTPLUG, State.POWEROFF: State.HOTPLUG_EPILOG_POWEROFF}
_HISTORY_ACTION = 22


class DetachDisk(Operation):
    """Remove a disk from a VM. The VM keeps a disk that cannot be unplugged or saved."""

    KIND = Kind("disk-detach", begins_in=(State.RUNNING, State.POWEROFF))

    disk_id: int
    is_disposable: bool = False

    def begin(self, run: Run) -> Next:
        """Mark the disk as being detached, start a new history record, and continue with
        ``unplug``.

        If the VM is off, continue with ``save`` or ``delete`` instead. The next backup will be a
        full one if backups include this disk. Raises ``Failure`` if the disk does not exist or
        cannot be detached now.
        """
        disk = devices.require_disk(run.vm, self.disk_id)
        volumes.check_saving(run.call, [disk])
        devices.mark(run.vm, "DISK", self.disk_id)
        run.split_record(_HISTORY_ACTION)
        backups.rewrite_disk(run.call, run.vm, self.disk_id)
        if run.began_in is State.POWEROFF:
            return self._dispose(run)
        devices.check_hotpluggable(run.vm, disk)
        return self.unplug

    @step(State.HOTPLUG, seconds=orders.UNPLUG_SECONDS)
    def unplug(self, run: Run) -> Work:
        """Ask the running guest to release the disk, and wait until it has."""
        return orders.disk(run, "unplug", self.disk_id)

    @unplug.result
    def unplugged(self, run: Run, result: Result) -> Next:
        """On success, continue with ``save`` if the disk is copied back to its image, or
        ``delete``.

        After an error, continue with ``find``, which asks whether the guest still has the disk.
        """
        return self._dispose(run) if result["outcome"] == "done" else self.find

    @step(State.HOTPLUG)
    def find(self, run: Run) -> Work:
        """After an error or `recover`, check whether the guest has the disk. If so, it stays."""
        return orders.disk(run, "find", self.disk_id)

    @find.result
    def found(self, run: Run, result: Result) -> Next:
        """Abort if the guest still has the disk, and otherwise continue with ``save`` or
        ``delete``.

        Abort too if the query has failed, and repeat the query if it was interrupted.
        """
        if result["outcome"] != "done":
            return ABORT if result["outcome"] == "failed" else self.find
        return ABORT if orders.is_attached(result, default=False) else self._dispose(run)

    def _dispose(self, run: Run) -> Next:
        """Return the step ``save`` if the disk must be copied back to its persistent image.

        Otherwise set ``is_disposable``, and return the step ``delete``.
        """
        disk = devices.get(run.vm, "DISK", self.disk_id)
        self.is_disposable = volumes.save_target(run.call, disk) is None
        return self.delete if self.is_disposable else self.save

    @step(_STATE, seconds=COPY_SECONDS)
    def save(self, run: Run) -> Work:
        """Copy a persistent disk back to its image."""
        work = orders.volume(run, "save-disk", self.disk_id)
        return records.purging(run.call, run.vm, work, self.disk_id)

    @save.result
    def saved(self, _run: Run, result: Result) -> Next:
        """Continue with ``delete`` if the disk was saved, and otherwise with ``replug``."""
        self.is_disposable = result["outcome"] == "done"
        return self.delete if self.is_disposable else self.replug

    @step(_STATE)
    def replug(self, run: Run) -> Work:
        """If the disk could not be saved and the guest runs, plug the disk in again."""
        return orders.disk(run, "plug", self.disk_id)

    @replug.result
    def replugged(self, _run: Run, _result: Result) -> Next:
        """Abort, whether or not the guest got the disk back."""
        return ABORT  # The guest gets the disk with its next boot at the latest.

    @step(_STATE)
    def delete(self, run: Run) -> Work:
        """Delete the disk from the system datastore."""
        work = orders.volume(run, "delete-disk", self.disk_id)
        return records.purging(run.call, run.vm, work, self.disk_id)

    @delete.result
    def deleted(self, _run: Run, _result: Result) -> Next:
        """Commit, whether or not the disk could be deleted."""
        return COMMIT  # Whatever remains is listed as an orphan when the VM ends.

    def commit(self, run: Run) -> State:
        """Remove the disk from the VM, and return the state that the VM began in."""
        devices.remove_disk(run.draft, run.vm, self.disk_id)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Clear the disk's ATTACH mark, and return the state that the VM began in."""
        devices.mark(run.vm, "DISK", None)
        return run.began_in

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        In the final steps, ``replug`` and ``delete``, have the host inspect the VM. Before them, a
        failure continues with ``replug``. A ``success`` skips nothing: it repeats an unfinished
        ``save``, or checks with ``find`` that the disk is unplugged.
        """
        if run.step in {"replug", "delete"}:
            return super().recover(run, success=success)
        if not success:
            return self.replug
        return self.save if run.step == "save" else self.find

    def abandon(self, run: Run) -> None:
        """Remove the disk from the VM if only its deletion was left, and otherwise keep it."""
        (self.commit if self.is_disposable else self.abort)(run)


def register(registry: Registry) -> None:
    summary = "Remove a disk from a virtual machine"
    methods.declare(registry, "one.vm.detach", _detach, integer("disk_id"), summary)


def _detach(call: Call, oid: int, disk_id: int) -> int:
    """Begin to detach a disk, and return the VM's ID."""
    vm = methods.load(call, oid, "DISK")
    return methods.start(call, vm.oid, DetachDisk(disk_id=disk_id), "Could not detach disk from")
