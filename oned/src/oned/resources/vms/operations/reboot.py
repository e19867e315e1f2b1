"""``reboot`` and ``reboot-hard``."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run, step
from oned.resources.vms.steps import power


class Reboot(Operation):
    """Restart a guest. The VM stays RUNNING."""

    KIND = Kind(
        "reboot",
        begins_in=(State.RUNNING,),
        actions={"reboot": {}, "reboot-hard": {"hard": True}},
        replaces=power.HIDDEN,
        is_hidden=True,
    )

    hard: bool = False

    def begin(self, run: Run) -> Next:
        """Clear the VM's RESCHED flag, and continue with ``reboot``."""
        run.vm.resched = 0
        return self.reboot

    @step(None)
    def reboot(self, run: Run) -> Work:
        """Ask the guest to restart, or with `--hard` reset it."""
        return run.control("reset" if self.hard else "reboot")

    @reboot.result
    def rebooted(self, _run: Run, _result: Result) -> Next:
        """Commit, whatever the result."""
        return COMMIT

    def commit(self, run: Run) -> State:
        """Return the VM's current state, which this operation does not change."""
        return run.state  # UNKNOWN if its host was lost meanwhile
