"""The format of release 0.2, in which a VM's state and its one order imply all other rows."""

from __future__ import annotations

from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.vms.capacity import demand, vnc_ports
from oned.resources.vms.lifecycle.placements import Placement, Role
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

_VERDICTS = ("RECOVER_FAILURE", "RECOVER_SUCCESS")
_INSPECTION = "REPORT_DIFFERS"
_PURPOSES = {"inspect": _INSPECTION, "wake": "RESUME"}


def placement(vm: Vm) -> Placement:
    at = vm.current_history
    return Placement(
        *(vm.oid, 0, Role.HOME.value, at.hid, at.hostname, at.cid, at.vm_mad, at.ds_id, at.tm_mad),
        *(*demand.capacity(vm), vnc_ports.port_of(vm) or 0),
    )


def operation(run: Run) -> OpenOperation | None:
    """Derive the open operation. Its id is 0, as in its order."""
    row = run.awaited
    at = run.vm.current_history
    verdict = -1
    action, purpose = (row.order["work"]["action"], row.purpose) if row else ("", "")
    if run.state in _BY_STATE:
        kind, step, began_in = _BY_STATE[run.state]
        if action in ("destroy", "save"):
            step = action
        elif action == "inspect":
            verdict = int(purpose == _VERDICTS[True])
    elif action == "inspect":
        kind = step = "wake" if purpose == _PURPOSES["wake"] else "inspect"
        began_in = run.state
    elif row:
        kind = "reboot"
        step = "reboot"
        began_in = run.state
    else:
        return None
    since = row.since if row else at.stime
    return OpenOperation(run.vm.oid, 0, kind, step, began_in.name, "{}", since, 0, 0, "", verdict)


def order(run: Run, row: OpenOrder) -> OpenOrder:
    """Reduce an order to the fields of 0.2, whose purpose is the name of one of its events."""
    kind = run.current.kind
    verdict = run.current.verdict
    purpose = _VERDICTS[verdict] if verdict >= 0 else _PURPOSES.get(kind, kind.upper())
    return OpenOrder(row.kind, row.oid, row.target, row.since, row.order, purpose)
