"""Reads and writes VMs in the format of release 0.2 (zone level 3).

That format has no rows for a VM's placement (its reservation on a host) or its operation in
progress. Both are derived from the VM and its one order, the pending request to its host.
"""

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
    """Derive a VM's placement from its last history record, its size and its console port."""
    record = vm.current_history
    return Placement(
        *(
            vm.oid,
            0,
            Role.HOME.value,
            record.hid,
            record.hostname,
            record.cid,
            record.vm_mad,
            record.ds_id,
            record.tm_mad,
        ),
        *(*demand.capacity(vm), vnc_ports.port_of(vm) or 0),
    )


def operation(run: Run) -> OpenOperation | None:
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
    since = row.since if row else record.stime
    return OpenOperation(run.vm.oid, 0, kind, step, began_in.name, "{}", since, 0, 0, "", verdict)


def order(run: Run, row: OpenOrder) -> OpenOrder:
    """Return a copy of the order ``row`` with only the fields that release 0.2 stores.

    Its ``purpose`` becomes 0.2's name for the event that caused it, such as POWEROFF or
    RECOVER_SUCCESS.
    """
    kind = run.current.kind
    verdict = run.current.verdict
    purpose = _VERDICTS[verdict] if verdict >= 0 else _PURPOSES.get(kind, kind.upper())
    return OpenOrder(row.kind, row.oid, row.target, row.since, row.order, purpose)
