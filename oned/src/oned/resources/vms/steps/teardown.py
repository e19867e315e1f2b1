"""Takes a VM off its hosts. No volume is deleted before every host has stopped the VM's domain."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.vm_sets.vrouters import gateway_rows
from oned.resources.vms.backups import rows as backups
from oned.resources.vms.definition import spec
from oned.resources.vms.lifecycle import COMMIT, FAIL, Next, Operation, Role, Run, engine, step
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import loading
from oned.resources.vms.steps.migration import orders
from oned.resources.vms.steps.snapshots import records
from oned.template import Vector

PLACED = tuple(state for state in State if state.is_on_host)
UNPLACED = (State.PENDING, State.HOLD, State.CLONING, State.CLONING_FAILURE)


class Teardown(Operation):
    """The base of the operations that end all placements that are not retired.

    Attributes:
        role: the placement that the current step is about.
        is_home_fenced: the other host of a migration is being released, to be retired next.
        evicts: the other host is fenced, and may have left its claim on the volumes.
    """

    role: Role = Role.HOME
    is_home_fenced: bool = False
    evicts: bool = False

    def tear_down(self, run: Run) -> Next:
        """Start the teardown at the VM's oldest placement, and return its first step."""
        self.role = _roles(run)[0]
        self.is_home_fenced = False
        return self.release

    @step(None, on=lambda self: self.role)
    def release(self, run: Run) -> Work:
        """Destroy the domain and clean up its network, on each of the VM's hosts."""
        return run.control("release", self.role)

    @release.result
    def released(self, run: Run, result: Result) -> Next:
        """Repeat ``release`` for the next host, or continue with ``delete`` after the last one.

        Fail after an error, or if the domain still runs. If the home is fenced, retire the
        placement that was just released, and start the teardown again.
        """
        if not is_confirmed(result):
            return FAIL
        if self.is_home_fenced:
            return self._retire(run, self.role)
        roles = _roles(run)
        if self.role is roles[-1]:
            return self.delete
        self.role = roles[roles.index(self.role) + 1]
        return self.release

    @step(None, on=lambda self: self.role)
    def delete(self, run: Run) -> Work:
        """Delete the volumes of each placement, the newest first."""
        work = records.purging(run.call, run.vm, run.control("delete", self.role))
        if "volumes" not in work["machine"]:
            return work
        return {**work, "with_volumes": True, **({"evicts": True} if self.evicts else {})}

    @delete.result
    def deleted(self, run: Run, result: Result) -> Next:
        """Continue with the next older placement that has files of its own, or else commit.

        Fail if the deletion is not confirmed.
        """
        if not is_confirmed(result):
            return FAIL
        roles = _roles(run)
        ds_id = run.placement(self.role).ds_id
        for role in reversed(roles[: roles.index(self.role)]):
            is_same = run.placement(role).ds_id == ds_id
            if not (is_same and run.call.load(Datastore, ds_id).backend.shares_directories):
                self.role = role
                return self.delete
        return COMMIT

    def retry(self, run: Run) -> Next:
        """Start the teardown again at the VM's oldest placement."""
        return self.tear_down(run)

    def redirect(self, run: Run, fenced: set[Role], is_portable: bool) -> Next | None:
        """Return the next step if a VM with two placements waits for a fenced host, or None to wait
        on.

        If the placement other than the home is fenced, retire it, and start the teardown again. If
        only the home is, continue with ``release`` on the other one, provided that another host can
        take over the VM's files (``is_portable``). HA_POLICY then applies to the home.
        """
        if run.awaited is None or self.role not in fenced:
            return None
        (other,) = set(_roles(run)) - {Role.HOME}
        if other in fenced:
            self.evicts = True
            if self.role is Role.TARGET:
                loading.renew_home(run)  # The target may have taken over shared storage.
            return self._retire(run, other, run.control("release", other))
        if not is_portable:
            return None
        self.role = other
        self.is_home_fenced = True
        return self.release

    def _retire(self, run: Run, role: Role, *works: Work) -> Next:
        """Retire the placement ``role``, and return the first step of the teardown for the
        remaining one.

        In the background, its host performs ``works``, and deletes the VM's files unless the home
        shares them.
        """
        if not orders.is_same_directory(run, role):
            works = (*works, run.control("delete", role))
        run.retire(role, *works)
        return self.retry(run)


def is_confirmed(result: Result) -> bool:
    """Whether an order succeeded and left no domain running."""
    return result["outcome"] == "done" and not result.get("running")


def leave_hosts(run: Run) -> None:
    """End the VM's placements that are not retired, and abandon any interrupted operation.

    Snapshots that were deleted with the volumes are forgotten, and the next backup is a full one.
    """
    engine.abandon_interrupted(run)
    records.discard_unsaved(run.draft, run.vm)
    run.vm.backups = run.vm.backups.without_chain()
    for role in _roles(run):
        run.unplace(role)


def end_vm(run: Run, *, damaged: bool = False) -> State:
    """Release all of a VM's resources, set its end time, and return DONE.

    ``damaged`` marks its persistent images as failed.
    """
    leave_hosts(run)
    run.vm.etime = run.call.now
    backups.release(run.draft, run.vm)
    spec.release(run.draft, run.vm, damaged=damaged)
    gateway_rows.end_forwards_to(run.draft, run.vm.oid)
    return State.DONE


def set_saving(vm: Vm, value: str) -> None:
    """Set SAVE on the VM's persistent disks: "YES" while they have yet to be saved, or "NO"."""
    disks = vm.spec.vectors("DISK")
    if any("PERSISTENT" in disk for disk in disks):
        vm.spec.remove("DISK")
        for disk in disks:
            vm.spec.add("DISK", Vector({**disk, "SAVE": value}) if "PERSISTENT" in disk else disk)


def _roles(run: Run) -> list[Role]:
    """Return the roles of the VM's placements that are not retired, the oldest first."""
    return [Role(placement.role) for placement in run.placements if placement.role != Role.RETIRED]
