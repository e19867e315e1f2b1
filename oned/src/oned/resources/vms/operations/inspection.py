"""Asks a host again when its report, which may be outdated, disagrees with a VM's state."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run, step
from oned.resources.vms.operations import suspend
from oned.resources.vms.steps import power

_HISTORY_ACTION = 44


class Inspect(Operation):
    """Ask the host whether the guest runs, and correct the VM's state."""

    KIND = Kind(
        "inspect",
        begins_in=(*power.UP, State.POWEROFF, State.SUSPENDED),
        ends_in=(State.RUNNING, State.POWEROFF),
        replaces=power.HIDDEN,
        is_hidden=True,
        checks_quota=False,
    )

    is_running: bool = False

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``inspect``."""
        return self.inspect

    @step(None)
    def inspect(self, run: Run) -> Work:
        """Look for the domain. If a suspended guest runs, delete its outdated checkpoint."""
        if run.state is State.SUSPENDED:
            return suspend.checkpoint(run.call, run.vm, "inspect")
        return run.control("inspect")

    @inspect.result
    def inspected(self, run: Run, result: Result) -> Next:
        """Remember whether the guest runs, and commit. Any error is ignored."""
        run.problem = ""
        # A driver that cannot tell has at least shown that the host is there.
        self.is_running = result.get("running", run.state in power.UP)
        return COMMIT

    def commit(self, run: Run) -> State:
        """Return RUNNING or POWEROFF as the host has found, and record a change in the history.

        A suspended VM whose guest does not run stays SUSPENDED.
        """
        if run.state is State.SUSPENDED and not self.is_running:
            return run.state
        if self.is_running and run.state not in power.UP:
            run.new_record()
        elif not self.is_running and run.state in power.UP:
            run.stamp("retime")
            run.set_reason(_HISTORY_ACTION)
        return State.RUNNING if self.is_running else State.POWEROFF
