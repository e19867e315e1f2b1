"""Compares VMs with the report of their host; None stands for a host that cannot be reached."""

from __future__ import annotations

import json

from oned.agent.protocol import Report
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import orders
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms import transitions, work
from oned.resources.vms.lifecycle import Event, differs
from oned.resources.vms.model import Vm

_STATES = (
    "SELECT oid, state, lcm_state FROM vm_pool INDEXED BY vm_pool_access"
    " WHERE oid IN (SELECT value FROM json_each(?))"
)


def suspects(call: Call, host_id: int, report: Report | None) -> list[int]:
    """The VMs to ``compare``. This reads no VM's body, since it runs for each report."""
    vms = json.dumps(sorted(call.load(Host, host_id).vms))
    return [
        int(oid or 0)
        for oid, *state in call.reader.rows(_STATES, (vms,))
        if _event(State(tuple(state)), report, f"one-{oid}", None)
    ]


def compare(call: Call, oid: int, host_id: int, report: Report | None) -> None:
    """Mark a VM as unknown, or have its host inspect it."""
    vm = call.load(Vm, oid)
    if not vm.lifecycle_state.is_on_host or vm.current_history.hid != host_id:
        return
    machine = work.machine(call, vm)
    event = _event(vm.lifecycle_state, report, machine["domain"], machine["uuid"])
    if event is Event.REPORT_DIFFERS and orders.load(call.reader, Vm.KIND.root, oid):
        return  # an inspection would cancel it
    if event:
        with Draft(call) as draft:
            transitions.fire(draft, draft.edit(Vm, oid), event)


def _event(state: State, report: Report | None, domain: str, uuid: str | None) -> Event | None:
    if report is None or (report["domains"] is None and report["problems"]):
        return Event.HOST_LOST if state is State.RUNNING else None
    domains = report["domains"]
    running = None if domains is None else domain in domains and uuid in (None, domains[domain])
    return Event.REPORT_DIFFERS if differs(state, running=running) else None
