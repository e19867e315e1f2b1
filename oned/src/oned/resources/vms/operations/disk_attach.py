"""Attaches a disk to a VM, for ``one.vm.attach``."""

from msgspec import UNSET, UnsetType

from oned.agent.protocol import Result, Work
from oned.model.calls.call import Call
from oned.model.calls.registry import Registry, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.vm_states import State
from oned.resources.vms.backups import settings as backups
from oned.resources.vms.definition import pricing
from oned.resources.vms.definition.spec import SIZE_MAX
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    FAIL,
    Kind,
    Next,
    Operation,
    Run,
    step,
)
from oned.resources.vms.origin import Origin
from oned.resources.vms.steps.hotplug import devices, methods, orders
from oned.template import Vector

_STATE = {State.RUNNING: State.HOTPLUG, State.POWEROFF: State.HOTPLUG_PROLOG_POWEROFF}
_HISTORY_ACTION = 21


class AttachDisk(Operation):
    """Add a disk to a VM."""

    KIND = Kind("disk-attach", begins_in=(State.RUNNING, State.POWEROFF))

    given: dict[str, str]
    disk_id: int = -1
    may_be_in_use: bool = False
    former_prices: dict[str, str] | UnsetType = UNSET

    def begin(self, run: Run) -> Next:
        """Add the disk to the VM, marked as being attached, and continue with ``create``."""
        origin = Origin()
        self.disk_id = devices.add_disk(run.draft, run.vm, Vector(self.given), origin)
        self.given = {}  # It may have secrets, and the operation is stored.
        if run.began_in is State.RUNNING:
            devices.check_hotpluggable(run.vm, devices.get(run.vm, "DISK", self.disk_id))
        configured = backups.in_job(run.call, run.vm, run.vm.backups.job)
        run.warn(*origin.log_lines(), *backups.notes(configured, run.call))
        devices.mark(run.vm, "DISK", self.disk_id)
        run.split_record(_HISTORY_ACTION)
        self.former_prices = pricing.enlarge(run.call, run.vm, pricing.DISK) or UNSET
        return self.create

    @step(_STATE, seconds=COPY_SECONDS)
    def create(self, run: Run) -> Work:
        """Create the disk in the system datastore."""
        return orders.volume(run, "create-disk", self.disk_id)

    @create.result
    def created(self, run: Run, result: Result) -> Next:
        """Continue with ``plug``, or commit if the VM is off.

        After an error, continue with ``delete``.
        """
        if result["outcome"] != "done":
            return self.delete
        self.may_be_in_use = True
        return self.plug if run.began_in is State.RUNNING else COMMIT

    @step(State.HOTPLUG)
    def plug(self, run: Run) -> Work:
        """Hot-plug the disk into the running guest."""
        return orders.disk(run, "plug", self.disk_id)

    @plug.result
    def plugged(self, _run: Run, result: Result) -> Next:
        """Commit on success.

        Otherwise continue with ``find``, which asks if the guest has the disk.
        """
        return COMMIT if result["outcome"] == "done" else self.find

    @step(State.HOTPLUG)
    def find(self, run: Run) -> Work:
        """After an error or `recover`, check whether the guest has the disk. If so, it stays."""
        return orders.disk(run, "find", self.disk_id)

    @find.result
    def found(self, _run: Run, result: Result) -> Next:
        """Commit if the guest has or may have had the disk, and otherwise continue with ``delete``.

        Fail if the query has failed, and repeat the query if it was interrupted.
        """
        if result["outcome"] != "done":
            return FAIL if result["outcome"] == "failed" else self.find
        # A guest that has stopped since may have written to the disk.
        self.may_be_in_use = orders.is_attached(result, default=True)
        return COMMIT if self.may_be_in_use else self.delete

    @step(_STATE)
    def delete(self, run: Run) -> Work:
        """Delete a disk that could not be attached."""
        return orders.volume(run, "delete-disk", self.disk_id)

    @delete.result
    def deleted(self, _run: Run, _result: Result) -> Next:
        """Abort, whether or not the disk could be deleted."""
        return ABORT  # Whatever remains is listed as an orphan when the VM ends.

    def commit(self, run: Run) -> State:
        """Clear the disk's ATTACH mark, and return the state that the VM began in."""
        devices.mark(run.vm, "DISK", None)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Remove the disk from the VM, and return the state that the VM began in."""
        devices.remove_disk(run.draft, run.vm, self.disk_id)
        pricing.undo(run.vm, self.former_prices or {})
        return run.began_in

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        While the disk is being created, ``success`` repeats that step, and a failure continues with
        ``delete``. If the guest may have the disk, continue with ``find``. If it is already being
        deleted, have the host inspect the VM.
        """
        if run.step == "create":
            return self.create if success else self.delete
        return self.find if self.may_be_in_use else super().recover(run, success=success)

    def abandon(self, run: Run) -> None:
        """Keep the disk if the guest may have used it, and otherwise remove it from the VM."""
        (self.commit if self.may_be_in_use else self.abort)(run)


def register(registry: Registry) -> None:
    disk = template("template", secret=True, most=SIZE_MAX)
    methods.declare(registry, "one.vm.attach", _attach, disk, "Add a disk to a virtual machine")


def _attach(call: Call, oid: int, given: TemplateArgument) -> int:
    """Begin to attach the DISK in a template, and return the VM's ID."""
    disk = methods.read_device(call, methods.load(call, oid, "DISK"), "DISK", given)
    return methods.start(call, oid, AttachDisk(given=disk), "Could not attach a new disk to")
