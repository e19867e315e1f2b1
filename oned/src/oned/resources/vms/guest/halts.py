"""Shows paused, sleeping and crashed domains in ERROR and in the log. The VM stays RUNNING.

Such a domain is halted.
"""

from oned.agent.protocol import HALTED, Report
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import search, xml
from oned.model.tables import rows
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms.history import notices, transitions
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm


def shown(vm: Vm) -> str:
    """Return the reason for a halt that the VM's ERROR gives, or "" if it gives none."""
    return notices.find(vm, HALTED)


def suspects(call: Call, host_id: int, report: Report) -> list[int]:
    """Return the IDs of a host's VMs that its report, or their own ERROR, shows as halted.

    This searches the XML of all the host's VMs.
    """
    vms = sorted(call.load(Host, host_id).vms)
    marked = {
        vm.oid for vm in search.matching(call.reader, Vm, HALTED, shown, among=vms, form=rows.loose)
    }
    return [oid for oid in vms if oid in marked or f"one-{oid}" in report["halted"]]


def compare(call: Call, oid: int, host_id: int, report: Report) -> None:
    """Add, update or remove the halt message in a VM's ERROR, to match its host's report.

    Only a RUNNING VM gets a message. A VM that is read-only or has left ``host_id`` is skipped.
    """
    vm = call.load(Vm, oid)
    if vm.read_only or not vm.lifecycle_state.is_on_host or vm.current_history.hid != host_id:
        return
    machine = work.machine(call, vm)
    exists = (report["domains"] or {}).get(machine["domain"]) == machine["uuid"]
    reason = xml.printable(report["halted"].get(machine["domain"], "")) if exists else ""
    if notices.as_shown(reason) == shown(vm) or (
        reason and vm.lifecycle_state is not State.RUNNING
    ):
        return
    with Draft(call) as draft:
        vm = draft.edit(Vm, oid)
        if reason:
            notices.show(draft, vm, HALTED, f"MONITOR: {HALTED}{reason}")
        else:
            notices.remove(vm, HALTED)
            if exists:
                transitions.log(draft, vm, "I", f"MONITOR: {HALTED}running again")
