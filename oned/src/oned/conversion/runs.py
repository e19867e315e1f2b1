"""Derives the rows that a VM of level 3 lacks: its placement, and its operation in progress.

Both follow from the VM and its one order, the pending request to its host.
"""

from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import derived, store
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.lifecycle.run import OpenOperation, Run
from oned.resources.vms.model import Vm

_BY_STATE = {
    State.PROLOG: ("deploy", "prepare", State.PENDING),
    State.PROLOG_FAILURE: ("deploy", "prepare", State.PENDING),
    State.BOOT: ("deploy", "boot", State.PENDING),
    State.BOOT_FAILURE: ("deploy", "boot", State.PENDING),
    State.BOOT_POWEROFF: ("resume", "boot", State.POWEROFF),
    State.BOOT_UNKNOWN: ("resume", "boot", State.UNKNOWN),
    State.SHUTDOWN_POWEROFF: ("poweroff", "shutdown", State.RUNNING),
    State.SHUTDOWN: ("terminate", "shutdown", State.RUNNING),
    State.EPILOG: ("terminate", "delete", State.POWEROFF),
    State.EPILOG_FAILURE: ("terminate", "delete", State.POWEROFF),
    State.CLEANUP_DELETE: ("delete", "delete", State.POWEROFF),
    State.CLEANUP_RESUBMIT: ("recreate", "delete", State.POWEROFF),
}
"""Kind, step, and a state that it may have begun in."""


def add_rows(draft: Draft, oid: int) -> None:
    """Add the placement and the operation of a VM that is on a host without a placement."""
    vm = draft.call.view(Vm, oid)
    if vm.record is None or not vm.lifecycle_state.is_on_host or draft.find(PLACEMENTS, vm=oid):
        return
    draft.put(PLACEMENTS, derived.placement(vm))
    if operation := _operation(store.load(draft, vm)):
        draft.put(store.OPERATIONS, operation)


def _operation(run: Run) -> OpenOperation | None:
    """Derive the operation in progress from the VM's state and order; None if there is none.

    Its ID is 0, as in its order.
    """
    row = run.awaited
    record = run.vm.current_history
    verdict = -1
    action, purpose = (row.order["work"]["action"], row.purpose) if row else ("", "")
    if run.state in _BY_STATE:
        kind, step, began_in = _BY_STATE[run.state]
        if action in ("destroy", "save"):
            step = action
        elif action == "inspect":
            verdict = int(purpose == "RECOVER_SUCCESS")
    elif action == "inspect":
        kind = step = "wake" if purpose == "RESUME" else "inspect"
        began_in = run.state
    elif row:
        kind = "reboot"
        step = "reboot"
        began_in = run.state
    else:
        return None
    since = row.since if row else record.stime
    return OpenOperation(run.vm.oid, 0, kind, step, began_in.name, "{}", since, 0, 0, "", verdict)
