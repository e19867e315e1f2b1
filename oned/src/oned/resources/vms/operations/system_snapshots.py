"""Snapshots of memory and disks: ``one.vm.snapshotcreate``, ``-revert`` and ``-delete``."""

from collections.abc import Mapping

from oned.agent.protocol import Result, Work
from oned.agent.protocol.system_snapshots import SystemSnapshot, Verb
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.vms.definition import reused_ids
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    Kind,
    Next,
    Operation,
    Run,
    step,
    work,
)
from oned.resources.vms.machine import booted, cpus, firmware, hardware
from oned.resources.vms.machine.processors import Processor
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.snapshots import checks, methods, records
from oned.resources.vms.storage import disks, volumes
from oned.template import Vector

_RIGHT = "snapshot"
_DELETING = {
    State.RUNNING: State.HOTPLUG_SNAPSHOT,
    # HOTPLUG_SNAPSHOT would count against the RUNNING_* quotas.
    State.POWEROFF: State.DISK_SNAPSHOT_DELETE_POWEROFF,
}


class _SnapshotChange(Operation):
    """The base of the operations on one system snapshot."""

    snapshot_id: int = -1

    def order(self, run: Run, action: Verb) -> Work:
        """Build the host's work for an action on this snapshot, with the VM's writable disk
        files.
        """
        return SystemSnapshot(
            action=action,
            machine=work.machine(run.call, run.vm),
            name=_snapshots(run.vm)[self.snapshot_id]["HYPERVISOR_ID"],
            memory=run.vm.spec.get("MEMORY"),
            disks=[volumes.reference(run.call, it) for it in volumes.files(_writable(run.vm))],
        )

    def mark(self, run: Run, action: str) -> None:
        """Show clients that the snapshot is being changed: set its ACTION to ``action``, and
        ACTIVE.

        An empty ``action`` removes both items. Raises ``Failure`` if the snapshot does not exist.
        """
        if self.snapshot_id not in _snapshots(run.vm):
            raise action_error(
                f"Snapshot {self.snapshot_id} of VM {run.vm.oid} does not exist.",
                attribute="SNAPSHOT_ID",
            )
        records.edit(run.vm, "SNAPSHOT", self.snapshot_id, ACTION=action, ACTIVE=action and "YES")

    def remove(self, run: Run) -> State:
        """Remove the snapshot from ``vm.spec``, and return the state that the VM began in."""
        snapshots = _snapshots(run.vm)
        del snapshots[self.snapshot_id]
        run.vm.spec.remove("SNAPSHOT")
        for snapshot in snapshots.values():
            run.vm.spec.add("SNAPSHOT", snapshot)
        return run.began_in

    def commit(self, run: Run) -> State:
        """Clear the snapshot's ACTION mark, and return the state that the VM began in."""
        self.mark(run, "")
        return run.began_in

    def abort(self, run: Run) -> State:
        """Clear the snapshot's ACTION mark, and return the state that the VM began in."""
        self.mark(run, "")
        return run.began_in

    def abandon(self, run: Run) -> None:
        """Clear the snapshot's ACTION mark, or remove its entry if it was still being created."""
        self.abort(run)


class CreateSnapshot(_SnapshotChange):
    """Record a guest's memory and all its writable disks."""

    KIND = Kind("snapshot-create", begins_in=(State.RUNNING,))

    name: str = ""

    def begin(self, run: Run) -> Next:
        """Validate the request, reserve space, add the SNAPSHOT, and continue with ``create``."""
        vm = run.vm
        checks.name(self.name)
        checks.count(vm)
        disk_mb = sum(int(it["SIZE"]) for it in _writable(vm) if not volumes.is_in_place(it))
        size_mb = int(vm.spec.get("MEMORY")) + int(run.call.config.vm_snapshot_factor * disk_mb)
        if vm.current_history.vm_mad != DUMMY:
            _check_supported(run)
            checks.reserve_space(run, _writable(vm)[0], size_mb)
        self.snapshot_id = max(_snapshots(vm), default=-1) + 1
        snapshot = {
            "SNAPSHOT_ID": str(self.snapshot_id),
            "NAME": self.name or f"snapshot-{self.snapshot_id}",
            "HYPERVISOR_ID": f"snap-{self.snapshot_id}",
            "TIME": str(run.call.now),
            "SYSTEM_DISK_SIZE": str(size_mb),
        }
        if seen := booted.processor(run.call, vm).format():
            snapshot[hardware.BOOTED_HOST_CPU] = seen
        vm.spec.add("SNAPSHOT", Vector(snapshot))
        self.mark(run, "CREATE")
        return self.create

    @step(State.HOTPLUG_SNAPSHOT, seconds=COPY_SECONDS)
    def create(self, run: Run) -> Work:
        """Write the snapshot into the disks. The guest is paused meanwhile."""
        return self.order(run, "create-snapshot")

    @create.result
    def created(self, _run: Run, result: Result) -> Next:
        """Commit on success.

        Otherwise continue with ``discard``, which deletes the partial snapshot.
        """
        return COMMIT if result["outcome"] == "done" else self.discard

    @step(None, seconds=COPY_SECONDS)
    def discard(self, run: Run) -> Work:
        """After an error or `recover --failure`, delete the partial snapshot from the disks."""
        return self.order(run, "delete-snapshot")

    @discard.result
    def discarded(self, _run: Run, _result: Result) -> Next:
        """Abort, whether or not the snapshot could be deleted."""
        return ABORT

    def abort(self, run: Run) -> State:
        """Remove the new SNAPSHOT from the VM, and return the state that the VM began in."""
        return self.remove(run)

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, and otherwise continue with ``discard``."""
        return self.retry(run) if success else self.discard


class RevertSnapshot(_SnapshotChange):
    """Continue a guest from a system snapshot."""

    KIND = Kind("snapshot-revert", begins_in=(State.RUNNING,))

    def begin(self, run: Run) -> Next:
        """Mark the snapshot as being reverted to, and continue with ``revert``.

        The VM's next backup will be a full one. Refuse a snapshot from another physical CPU.
        """
        self.mark(run, "REVERT")
        advice = "Move the VM to such a host first, with: onevm migrate --poff"
        booted.check_home(run.call, run.vm, self._processor(run), advice)
        run.vm.backups = run.vm.backups.without_chain()  # No bitmap records a revert.
        return self.revert

    @step(State.HOTPLUG_SNAPSHOT, seconds=COPY_SECONDS)
    def revert(self, run: Run) -> Work:
        """Check that the VM has the same devices, and restart its domain from the snapshot."""
        return self.order(run, "revert-snapshot")

    @revert.result
    def reverted(self, run: Run, result: Result) -> Next:
        """Record a changed CPU, and commit on success. Otherwise have the host clean up."""
        if cpu := result.get("details", {}).get("cpu"):
            booted.record_cpu(run.call, run.vm, cpus.Cpu.parse(str(cpu)))
        if result["outcome"] == "done" and any(seen := self._processor(run)):
            booted.record_processor(run.vm, seen)
        return COMMIT if result["outcome"] == "done" else self.settle

    def _processor(self, run: Run) -> Processor:
        """Return what the snapshot's guest has seen of a physical CPU, if that is recorded."""
        snapshot = _snapshots(run.vm)[self.snapshot_id]
        return Processor.parse(snapshot.get(hardware.BOOTED_HOST_CPU, ""))

    @step(None)
    def settle(self, run: Run) -> Work:
        """After an error or `recover`: clean up. The revert is never repeated."""
        return self.order(run, "settle-snapshot")

    @settle.result
    def settled(self, _run: Run, result: Result) -> Next:
        """Abort once the clean-up has ended, or repeat it if it was interrupted."""
        return ABORT if result["outcome"] in ("done", "failed") else self.settle

    def recover(self, _run: Run, *, success: bool) -> Next:
        """Continue with the clean-up step ``settle``, whatever ``success`` says."""
        del success
        return self.settle

    def retry(self, _run: Run) -> Next:
        """Continue with the clean-up step ``settle``. A revert is never repeated."""
        return self.settle


class DeleteSnapshot(_SnapshotChange):
    """Delete a system snapshot."""

    KIND = Kind("snapshot-delete", begins_in=tuple(_DELETING))

    def begin(self, run: Run) -> Next:
        """Mark the snapshot as being deleted, and continue with ``delete``."""
        self.mark(run, "DELETE")
        return self.delete

    @step(_DELETING, seconds=COPY_SECONDS)
    def delete(self, run: Run) -> Work:
        """Delete the snapshot from the VM's disks."""
        return self.order(run, "delete-snapshot")

    @delete.result
    def deleted(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise ask the host whether the snapshot still exists."""
        return COMMIT if result["outcome"] == "done" else self.settle

    @step(None)
    def settle(self, run: Run) -> Work:
        """After an error or `recover --failure`, check whether a disk still has the snapshot."""
        return self.order(run, "settle-snapshot")

    @settle.result
    def settled(self, _run: Run, result: Result) -> Next:
        """Commit if the snapshot is gone, or else abort. Repeat the step if it was interrupted."""
        if result["outcome"] not in ("done", "failed"):
            return self.settle
        return ABORT if result.get("details", {}).get("exists", True) else COMMIT

    def commit(self, run: Run) -> State:
        """Remove the SNAPSHOT and its one-time scheduled actions, and return the former state."""
        reused_ids.forget_snapshots(run.draft, run.vm, [self.snapshot_id])
        return self.remove(run)

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with ``settle`` for
        ``--failure``.
        """
        return self.retry(run) if success else self.settle


def _snapshots(vm: Vm) -> dict[int, Vector]:
    """Return the VM's system snapshots by ID."""
    return {int(snapshot["SNAPSHOT_ID"]): snapshot for snapshot in vm.spec.vectors("SNAPSHOT")}


def _writable(vm: Vm) -> list[Mapping[str, str]]:
    """Return the VM's disks that are not read-only."""
    return [disk for disk in vm.spec.vectors("DISK") if not disks.is_read_only(disk)]


def _check_supported(run: Run) -> None:
    """Raise ``Failure`` if the VM's firmware, devices or disk formats rule out system snapshots."""
    if firmware.state_files(run.vm) or "PCI" in run.vm.spec:
        raise _unsupported("A VM with UEFI, a TPM or PCI devices has no system snapshots")
    if not _writable(run.vm):
        raise action_error("A system snapshot needs a writable qcow2 disk for the guest's memory")
    for disk in _writable(run.vm):
        disk_format = volumes.reference(run.call, disk)["format"]
        if disk_format not in checks.backend(run, disk).system_snapshot_formats:
            raise _unsupported(
                "A system snapshot needs all writable disks to be qcow2 files, but disk"
                f" {disk['DISK_ID']} is {disk_format}"
            )


def _unsupported(cause: str) -> Failure:
    """Build the error for an impossible system snapshot, which advises a disk snapshot."""
    reason = f"{cause}. Take a disk snapshot instead"
    return action_error(f"{cause}. Use onevm disk-snapshot-create instead", reason=reason)


def register(registry: Registry) -> None:
    snapshot = integer("snapshot_id")
    for verb, handler, summary, parameter in (
        ("create", _create, "Take a snapshot of memory and disks; returns its ID", string("name")),
        ("revert", _revert, "Continue a running VM from a system snapshot", snapshot),
        ("delete", _delete, "Delete a system snapshot", snapshot),
    ):
        methods.declare(registry, f"snapshot{verb}", handler, summary, parameter)


def _create(call: Call, oid: int, name: str) -> int:
    """Begin to take a system snapshot, and return the snapshot's ID."""
    operation = CreateSnapshot(name=name)
    methods.start(call, oid, _RIGHT, operation, "Could not create a new snapshot for")
    return operation.snapshot_id


def _revert(call: Call, oid: int, snapshot_id: int) -> int:
    """Begin to revert a VM to a system snapshot, and return the VM's ID."""
    return methods.start(call, oid, _RIGHT, RevertSnapshot(snapshot_id), "Could not revert")


def _delete(call: Call, oid: int, snapshot_id: int) -> int:
    """Begin to delete a system snapshot, and return the VM's ID."""
    refusal = f"Could not delete snapshot {snapshot_id} for"
    return methods.start(call, oid, _RIGHT, DeleteSnapshot(snapshot_id), refusal)
