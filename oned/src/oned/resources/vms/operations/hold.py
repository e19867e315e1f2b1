"""The actions ``hold`` and ``release``, which keep a VM from the scheduler and hand it back."""

from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run


class Hold(Operation):
    """Keep a pending VM from being scheduled."""

    KIND = Kind("hold", (State.PENDING,), (State.HOLD,), {"hold": {}})

    def begin(self, _run: Run) -> Next:
        """Return ``COMMIT``: only the VM's state changes."""
        return COMMIT

    def commit(self, _run: Run) -> State:
        """Return HOLD as the VM's next state."""
        return State.HOLD


class Release(Operation):
    """Let the scheduler place a VM that is on hold."""

    KIND = Kind("release", (State.HOLD,), (State.PENDING,), {"release": {}})

    def begin(self, _run: Run) -> Next:
        """Return ``COMMIT``: only the VM's state changes."""
        return COMMIT

    def commit(self, _run: Run) -> State:
        """Return PENDING as the VM's next state."""
        return State.PENDING
