"""``recover --recreate``, which interrupts any operation."""

from oned.model.vm_states import State
from oned.resources.vms.capacity import demand
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Role, Run
from oned.resources.vms.steps import power, teardown
from oned.resources.vms.steps.teardown import PLACED, Teardown
from oned.resources.vms.storage.stored_files import STORED

_HISTORY_ACTION = 14
_ENDING = (
    *(state for state in State if state.name.startswith("EPILOG")),
    *(State.CLEANUP_DELETE, State.SAVE_STOP, State.SHUTDOWN_UNDEPLOY),
)


class Recreate(Teardown):
    """Destroy a guest, delete its disks, and submit the VM again."""

    KIND = Kind(
        "recreate",
        begins_in=(State.PENDING, State.HOLD, *STORED, *PLACED),
        ends_in=(State.PENDING,),
        replaces=power.HIDDEN,
    )

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM's state allows a recreation, whatever operation is open."""
        return run.state in self.KIND.begins_in

    def begin(self, run: Run) -> Next:
        """Return the first step that destroys the guest and deletes its disks.

        Commit immediately if the VM has neither a host nor stored files. Raises ``Failure`` if a VM
        that was leaving its host exceeds its RUNNING_* quotas.
        """
        if not run.has(Role.HOME):
            return COMMIT
        if run.began_in in _ENDING:
            # Leaving a host is never refused, so it may have taken these quotas unchecked.
            demand.check_running_quota(run.draft, run.vm)
        run.set_reason(_HISTORY_ACTION)
        return self.tear_down(run)

    release = Teardown.release.shown_as(State.CLEANUP_RESUBMIT, fails_to=State.PROLOG_FAILURE)
    delete = Teardown.delete.shown_as(State.CLEANUP_RESUBMIT, fails_to=State.PROLOG_FAILURE)

    def commit(self, run: Run) -> State:
        """End the VM's reservations on its hosts, clear its DEPLOY_ID, and return PENDING.

        Any interrupted operation is abandoned, the snapshots of the deleted disks are forgotten,
        and the next backup will be a full one.
        """
        teardown.leave_hosts(run)
        run.vm.deploy_id = ""
        return State.PENDING
