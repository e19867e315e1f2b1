"""``poweroff-hard`` and ``undeploy-hard`` of a VM whose guest is saved in a checkpoint, a file."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step
from oned.resources.vms.operations import suspend
from oned.resources.vms.steps import teardown
from oned.resources.vms.storage import stored_files

_POWEROFF_HARD = 20
"""The ACTION of the history record."""
_NOT_RESTORED = (State.BOOT_MIGRATE_FAILURE, State.BOOT_STOPPED_FAILURE)


class _Discard(Operation):
    """The base of the operations that delete a checkpoint. The guest will boot from its disks."""

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``discard``."""
        return self.discard

    @step(None)
    def discard(self, run: Run) -> Work:
        """The host destroys any domain that a failed restore left, and deletes the checkpoint."""
        return suspend.checkpoint(run.call, run.vm, "discard")

    @discard.result
    def discarded(self, _run: Run, result: Result) -> Next:
        """Commit if the host has confirmed the deletion, and otherwise abort."""
        return COMMIT if teardown.is_confirmed(result) else ABORT

    def recover(self, run: Run, *, success: bool) -> Next:  # noqa: ARG002
        """Repeat the step, whatever the verdict: the checkpoint may be gone already."""
        return self.retry(run)


class PowerOffSaved(_Discard):
    """Discard the saved memory of a VM on a host."""

    KIND = Kind(
        "poweroff-saved",
        begins_in=(State.SUSPENDED, *_NOT_RESTORED),
        ends_in=(State.POWEROFF, State.SUSPENDED),
        actions={"poweroff-hard": {}},
        checks_quota=False,
    )

    discard = _Discard.discard.shown_as(State.SHUTDOWN_POWEROFF)

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM is suspended or not restored."""
        return run.state in _NOT_RESTORED or super().may_begin(run)

    def begin(self, run: Run) -> Next:
        """End the run time that a failed restore has left open, and continue with ``discard``."""
        if (record := run.vm.current_history).rstime and not record.retime:
            run.stamp("retime")
        return self.discard

    def commit(self, run: Run) -> State:
        """Record the reason in the history, and return POWEROFF."""
        run.set_reason(_POWEROFF_HARD)
        return State.POWEROFF

    def abort(self, _run: Run) -> State:
        """Return SUSPENDED, since the checkpoint may still exist."""
        return State.SUSPENDED


class UndeploySaved(_Discard):
    """Discard the saved memory of a stopped VM, even while it waits for a host."""

    KIND = Kind(
        "undeploy-saved",
        begins_in=(State.STOPPED, State.PENDING, State.HOLD),
        ends_in=(State.UNDEPLOYED,),
        actions={"undeploy-hard": {}},
        checks_quota=False,
    )

    discard = _Discard.discard.shown_as(State.EPILOG_UNDEPLOY)

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM has saved memory but no host."""
        return run.is_stored and stored_files.has_memory(run.vm) and super().may_begin(run)

    def commit(self, run: Run) -> State:
        """Record the reason in the history, remove SCHED_MESSAGE, and return UNDEPLOYED."""
        run.set_reason(stored_files.UNDEPLOY_HARD)
        run.vm.template.remove("SCHED_MESSAGE")
        return State.UNDEPLOYED
