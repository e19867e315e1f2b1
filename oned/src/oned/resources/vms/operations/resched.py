"""Sets and clears RESCHED. ``oned.resources.vms.scheduler.rescheduling`` acts on it."""

from oned.model.vm_states import State
from oned.resources.hosts import maintenance
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run
from oned.resources.vms.steps.migration.tables import MARKS, Mark


class Resched(Operation):
    """Asks the scheduler to migrate a VM to another host, or withdraws that request."""

    KIND = Kind(
        "resched",
        begins_in=(State.RUNNING, State.UNKNOWN, State.POWEROFF, State.SUSPENDED),
        actions={"resched": {}, "unresched": {"is_wanted": False}},
    )

    is_wanted: bool = True

    def begin(self, run: Run) -> Next:
        """Set or clear RESCHED, remove SCHED_MESSAGE, and return ``COMMIT``.

        Setting it also stores the row by which the scheduler finds the VM. Clearing it also keeps
        the VM on a host that is being emptied.
        """
        run.vm.resched = int(self.is_wanted)
        run.vm.template.remove("SCHED_MESSAGE")
        if self.is_wanted:
            run.draft.put(MARKS, Mark(run.vm.oid, run.vm.current_history.hid))
        else:
            maintenance.hold_back(run.draft, run.vm.current_history.hid, run.vm.oid)
        return COMMIT
