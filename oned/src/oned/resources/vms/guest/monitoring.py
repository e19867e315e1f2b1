"""Compares VMs with the report of their host; None stands for a host that cannot be reached."""

from __future__ import annotations

from collections.abc import Iterable

from oned.agent.protocol import Report
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.hosts import outlines
from oned.resources.vms import lifecycle
from oned.resources.vms.lifecycle import engine, store, work
from oned.resources.vms.model import Vm

_NOT_BOOTED = (State.BOOT_FAILURE, State.BOOT_UNDEPLOY_FAILURE, State.BOOT_STOPPED_FAILURE)
WATCHED = (State.RUNNING, State.UNKNOWN, State.POWEROFF, State.SUSPENDED, *_NOT_BOOTED)
"""The states that are compared with the reports of hosts."""

_STATES = (
    "SELECT oid, state, lcm_state FROM vm_pool INDEXED BY vm_pool_access"
    " WHERE oid IN (SELECT value FROM json_each(?))"
)


def suspects(call: Call, host_id: int, report: Report | None) -> list[int]:
    """The VMs to ``compare``."""
    host = outlines.load(call.reader, host_id)
    return differing(call, host.vms if host else (), report)


def differing(call: Call, vms: Iterable[int], report: Report | None) -> list[int]:
    """The ``suspects`` among a host's VMs. It reads no body, since it runs for each report."""
    return [
        int(oid or 0)
        for oid, *state in call.reader.rows(_STATES, (str(sorted(vms)),))
        if _differs(State(tuple(state)), report, f"one-{oid}", None)
    ]


def compare(call: Call, oid: int, host_id: int, report: Report | None) -> None:
    """Mark a VM as unknown, or have its host inspect it."""
    vm = call.load(Vm, oid)
    if vm.read_only or not vm.lifecycle_state.is_on_host or vm.current_history.hid != host_id:
        return
    machine = work.machine(call, vm)
    if not _differs(vm.lifecycle_state, report, machine["domain"], machine["uuid"]):
        return
    with Draft(call) as draft:
        if _is_lost(report):
            with engine.transition(store.load(draft, draft.update(vm)), "host lost"):
                vm.state, vm.lcm_state = State.UNKNOWN.value
        else:
            _inspect(draft, vm)


def _inspect(draft: Draft, vm: Vm) -> None:
    found = store.load(draft, vm)
    cause = "report differs"
    if found.awaited:
        return  # an inspection would cancel it
    if found.open is None:
        lifecycle.start(draft, draft.update(vm), lifecycle.create("inspect"), cause=cause)
    elif found.state in _NOT_BOOTED:
        with store.editing(draft, draft.update(vm)) as run, engine.transition(run, cause):
            engine.recover(run, success=False)  # it has failed, unless the host finds it running


def _is_lost(report: Report | None) -> bool:
    return report is None or (report["domains"] is None and bool(report["problems"]))


def _differs(state: State, report: Report | None, domain: str, uuid: str | None) -> bool:
    if report is None or _is_lost(report):
        return state is State.RUNNING
    if state is State.UNKNOWN:
        return True
    if state not in WATCHED or (domains := report["domains"]) is None:
        return False
    return (domain in domains and uuid in (None, domains[domain])) != (state is State.RUNNING)
