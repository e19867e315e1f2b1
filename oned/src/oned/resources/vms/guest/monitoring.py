"""Compares the states of VMs with their host's report, which is None for an unreachable host.

A host is lost if it is unreachable or cannot list its domains. An *inspection* asks the host about
one VM, and its result corrects the VM's state.
"""

from collections.abc import Iterable

from oned.agent.protocol import Report
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.hosts import outlines
from oned.resources.vms import batches, lifecycle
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
    """Return the IDs of a host's VMs whose state disagrees with its report, for ``compare``."""
    host = outlines.load(call.reader, host_id)
    return differing(call, host.vms if host else (), report)


def differing(call: Call, vms: Iterable[int], report: Report | None) -> list[int]:
    """Return those of the VM IDs whose stored state disagrees with their host's report.

    It runs for each report, so it reads only an index and no XML.
    """
    return [
        int(oid or 0)
        for oid, *state in call.reader.rows(_STATES, (str(sorted(vms)),))
        if _differs(State(tuple(state)), report, f"one-{oid}", None)
    ]


def compare(call: Call, oid: int, host_id: int, report: Report | None) -> None:
    """Request an inspection of the VM ``oid`` if its state disagrees with its host's report.

    If the host is lost, a RUNNING VM becomes UNKNOWN instead. A VM that is read-only or has left
    ``host_id`` is skipped. One with an open operation is inspected only if its boot has failed.
    """
    if is_lost(report):
        mark_lost(call, [(oid, host_id)])
    elif _is_watched_on(vm := call.load(Vm, oid), host_id):
        machine = work.machine(call, vm)
        if not _differs(vm.lifecycle_state, report, machine["domain"], machine["uuid"]):
            return
        with Draft(call) as draft:
            _inspect(draft, vm)


def mark_lost(call: Call, vms: Iterable[tuple[int, int]]) -> None:
    """Make RUNNING VMs UNKNOWN. ``vms`` has the ID of each, and that of its lost host.

    A VM that is gone, is read-only or has left that host is skipped.

    Raises:
        Busy: the VMs are too large for one decision.
    """
    with Draft(call) as draft:
        for oid, host_id in batches.bounded(draft, vms):
            vm = Vm.load(call.reader, oid)
            if vm and vm.lifecycle_state is State.RUNNING and _is_watched_on(vm, host_id):
                with engine.transition(store.load(draft, draft.update(vm)), "host lost"):
                    vm.state, vm.lcm_state = State.UNKNOWN.value


def _is_watched_on(vm: Vm, host_id: int) -> bool:
    """Return True if a VM is on this host, and is not read-only."""
    return not vm.read_only and vm.lifecycle_state.is_on_host and vm.current_history.hid == host_id


def _inspect(draft: Draft, vm: Vm) -> None:
    """Request an inspection of a VM that has no operation under way, or whose boot has failed.

    Does nothing while the VM waits for another result from its host, because the inspection would
    cancel that request.
    """
    current = store.load(draft, vm)
    cause = "report differs"
    if current.awaited:
        return  # an inspection would cancel it
    if current.open is None:
        lifecycle.start(draft, draft.update(vm), lifecycle.create("inspect"), cause=cause)
    elif current.state in _NOT_BOOTED:
        with store.editing(draft, draft.update(vm)) as run, engine.transition(run, cause):
            engine.recover(run, success=False)  # it has failed, unless the host finds it running


def is_lost(report: Report | None) -> bool:
    """Return True if the host is unreachable, or a problem keeps it from listing its domains."""
    return report is None or (report["domains"] is None and bool(report["problems"]))


def _differs(state: State, report: Report | None, domain: str, uuid: str | None) -> bool:
    """Return True if a VM's state disagrees with the report about its domain.

    A ``uuid`` of None matches the domain by name alone. For a lost host only RUNNING disagrees, and
    for any other host UNKNOWN always does.
    """
    if report is None or is_lost(report):
        return state is State.RUNNING
    if state is State.UNKNOWN:
        return True
    if state not in WATCHED or (domains := report["domains"]) is None:
        return False
    return (domain in domains and uuid in (None, domains[domain])) != (state is State.RUNNING)
