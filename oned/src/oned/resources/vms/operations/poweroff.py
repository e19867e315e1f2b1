"""``poweroff`` and ``poweroff-hard``."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step
from oned.resources.vms.steps import power

_HISTORY_ACTIONS = {False: 19, True: 20}


class PowerOff(Operation):
    """Stop a guest. The VM keeps its host and its disks."""

    KIND = Kind(
        "poweroff",
        begins_in=power.UP,
        ends_in=(State.POWEROFF, State.RUNNING),
        actions={"poweroff": {}, "poweroff-hard": {"hard": True}},
        replaces=power.HIDDEN,
    )

    hard: bool = False

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM's state allows it, or a hard poweroff replaces an open poweroff."""
        is_forced = self.hard and run.open is not None and run.open.kind == self.KIND.name
        return is_forced or super().may_begin(run)

    def begin(self, run: Run) -> Next:
        """Record the reason in the history, and continue with ``shutdown``, or ``destroy`` if
        hard.
        """
        run.set_reason(_HISTORY_ACTIONS[self.hard])
        return self.destroy if self.hard else self.shutdown

    @step(State.SHUTDOWN_POWEROFF, seconds=lambda call: call.config.shutdown_timeout_seconds)
    def shutdown(self, run: Run) -> Work:
        """Ask the guest to shut down."""
        return power.shutdown(run)

    @step(State.SHUTDOWN_POWEROFF)
    def destroy(self, run: Run) -> Work:
        """With `--hard`, cut the guest's power."""
        return run.control("destroy")

    @shutdown.result
    @destroy.result
    def stopped(self, run: Run, result: Result) -> Next:
        """Commit if the guest has stopped, and otherwise abort."""
        return COMMIT if power.has_stopped(run, result) else ABORT

    def commit(self, _run: Run) -> State:
        """Return POWEROFF as the VM's next state."""
        return State.POWEROFF

    def abort(self, _run: Run) -> State:
        """Return RUNNING, since the guest has not stopped."""
        return State.RUNNING

    def wants_guest(self, _run: Run) -> bool:
        """Return False: a guest that is lost with its host meanwhile is not restarted."""
        return False
