"""Grows a VM's disk, for ``one.vm.diskresize``."""

from msgspec import UNSET, UnsetType

from oned.agent.protocol import Result, Work
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.vm_states import State
from oned.resources.images.attributes import SIZE
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.definition import pricing
from oned.resources.vms.lifecycle import ABORT, COMMIT, COPY_SECONDS, Kind, Next, Run, right, step
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug.methods import start
from oned.resources.vms.steps.snapshots import checks, methods, records
from oned.resources.vms.steps.snapshots.change import DiskChange
from oned.resources.vms.storage import disks

_STATE = {
    State.RUNNING: State.DISK_RESIZE,
    State.POWEROFF: State.DISK_RESIZE_POWEROFF,
    State.UNDEPLOYED: State.DISK_RESIZE_UNDEPLOYED,
}
_HISTORY_ACTION = 29


class ResizeDisk(DiskChange):
    """Grow a disk, and its image if that is persistent."""

    KIND = Kind("disk-resize", begins_in=tuple(_STATE))

    size_mb: int
    former_mb: int = 0
    former_prices: dict[str, str] | UnsetType = UNSET

    def begin(self, run: Run) -> Next:
        """Validate and record the new size, reserve the space, and continue with ``grow``.

        A VM on a host also gets a new history record. The next backup will be a full one if backups
        include this disk.
        """
        disk = self.disk(run)
        self.former_mb = int(disk["SIZE"])
        if self.size_mb <= self.former_mb:
            raise action_error(
                f"New disk size has to be greater than current one, which is {self.former_mb} MB."
                " Give the new total size",
                attribute="SIZE",
            )
        if disks.is_read_only(disk):
            raise action_error("A CD-ROM or read-only disk cannot be resized", attribute="DISK_ID")
        if run.began_in is State.RUNNING and not checks.backend(run, disk).can_resize_live:
            raise action_error("The disk's datastore cannot resize it while the VM runs")
        checks.no_system_snapshots(run.vm, "resize a disk")
        checks.image_rights(run, disk)
        checks.reserve_space(run, disk, self.size_mb - self.former_mb)
        run.split_record(_HISTORY_ACTION)
        backups.rewrite_disk(run.call, run.vm, self.disk_id)
        records.set_size(run.draft, run.vm, self.disk_id, self.size_mb, check=True)
        self.former_prices = pricing.enlarge(run.call, run.vm, pricing.DISK) or UNSET
        return self.grow

    @step(_STATE, seconds=COPY_SECONDS)
    def grow(self, run: Run) -> Work:
        """Grow the volume. A running guest is notified."""
        return self.order(run, "resize-disk")

    @grow.result
    def grown(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise have the host clean up and report the disk's size."""
        return self.after(result)

    def conclude(self, _run: Run, found: Result) -> Next:
        """After an error, commit if the host has found the disk at its new size, or else abort."""
        return COMMIT if found["size_mb"] >= self.size_mb else ABORT

    def abort(self, run: Run) -> State:
        """Restore the disk's recorded size and price, and return the state that the VM began in."""
        records.set_size(run.draft, run.vm, self.disk_id, self.former_mb)
        pricing.undo(run.vm, self.former_prices or {})
        return run.began_in


def register(registry: Registry) -> None:
    summary = "Grow a disk to a size in MB"
    methods.declare(registry, "diskresize", _resize, summary, integer("disk_id"), string("size"))


def _resize(call: Call, oid: int, disk_id: int, size: str) -> int:
    """Begin to grow a disk to ``size`` MB, and return the VM's ID."""
    call.load_authorized(Vm, oid, right(call, "disk-resize"))
    if (size_mb := SIZE.read(size, None)) is None:
        raise action_error(
            f"Disk SIZE is not a valid integer. Give 1 to {SIZE.most} MB", attribute="SIZE"
        )
    if caveat := SIZE.caveat(size):
        call.warn(f"{caveat}.")
    operation = ResizeDisk(disk_id=disk_id, size_mb=size_mb)
    return start(call, oid, operation, "Could not resize disk for")
