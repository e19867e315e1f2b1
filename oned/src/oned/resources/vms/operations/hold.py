"""``hold`` and ``release``."""

from __future__ import annotations

from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run


class Hold(Operation):
    """Keep a pending VM from being scheduled."""

    KIND = Kind("hold", (State.PENDING,), (State.HOLD,), {"hold": {}}, Level.VMS)

    def begin(self, _run: Run) -> Next:
        return COMMIT

    def commit(self, _run: Run) -> State:
        return State.HOLD


class Release(Operation):
    """Let the scheduler place a VM that is on hold."""

    KIND = Kind("release", (State.HOLD,), (State.PENDING,), {"release": {}}, Level.VMS)

    def begin(self, _run: Run) -> Next:
        return COMMIT

    def commit(self, _run: Run) -> State:
        return State.PENDING
