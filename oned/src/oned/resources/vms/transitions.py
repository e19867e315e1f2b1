"""Applies the life cycle's table: state, history, quotas, log and order change in one entry."""

from __future__ import annotations

import re

from oned.agent.protocol import Control, Result, Work
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.model.pools import xml
from oned.model.tables import orders, series
from oned.model.tables.orders import OpenOrder, Target
from oned.model.vm_states import State
from oned.resources.hosts.model import DRIVERS
from oned.resources.vms import holdings, spec, work
from oned.resources.vms.lifecycle import TRANSITIONS, Action, Event, Transition, event_of, revives
from oned.resources.vms.model import HistoryRecord, Vm
from oned.template import Vector

COPY_SECONDS = 6 * 3600
COMMAND_SECONDS = 300

_CHECKS_QUOTA = (Event.DEPLOY, Event.RESUME, Event.RECREATE, Event.RETRY, Event.RELEASE)
"""And a new VM. Other events say what has happened already, or lead to the VM's end."""

_PORT_IN_USE = re.compile(
    "Failed to reserve port|Failed to find an available port|Address already in use"
    "|failed to initialize spice server"
)
"""How libvirt and QEMU say that another program has the port of a console."""


def accepts(vm: Vm, event: Event | None) -> bool:
    return (vm.lifecycle_state, event) in TRANSITIONS


def fire(draft: Draft, vm: Vm, event: Event, *, cause: str = "") -> None:
    """Make the transition of an event that the VM accepts; ``cause`` is its text in the VM's log.

    Raises:
        Failure: a quota does not allow it.
    """
    before = vm.lifecycle_state
    step = TRANSITIONS[before, event]
    if revives(before, event):
        # Terminating is never refused, so it may have taken the RUNNING_* quotas unchecked.
        with holdings.recounted(draft, vm, check=False):
            vm.state, vm.lcm_state = State.POWEROFF.value
    with holdings.recounted(draft, vm, check=before is State.INIT or event in _CHECKS_QUOTA):
        vm.state, vm.lcm_state = step.to.value
    if before.is_on_host or step.to.is_on_host:
        _record(draft, vm, step)
    if step.to.is_on_host and not before.is_on_host:
        holdings.arrive(draft, vm)
    if before.is_on_host and not step.to.is_on_host:
        holdings.leave(draft, vm)
        vm.current_history.close(draft.call.now)
        draft.add(orders.delete(Vm.KIND.root, vm.oid))
    _enter(draft, vm, before)
    text = cause or event.value
    if step.to is not before:
        text += f"; new state is {step.to.name}"
    if step.order:
        text += f"; order {_order(draft, vm, step.order, event)} for {vm.current_history.hostname}"
    log(draft, vm, "I", text)


def finish(draft: Draft, row: OpenOrder, result: Result) -> None:
    """Go on with the result of a VM's open order."""
    vm, action = draft.edit(Vm, row.oid), row.order["work"]["action"]
    event = event_of(vm.lifecycle_state, action, Event[row.purpose], result)
    if event is Event.FAILED and result["outcome"] != "done":
        message = f"{action.upper()}: {result['message']}"
        if action == "boot" and _PORT_IN_USE.search(message):
            if port := holdings.change_port(draft, vm):
                message += f". The console's port is in use: the next attempt gets port {port}"
        explain(draft, vm, "ERROR", message)
    if warning := result.get("warning"):
        log(draft, vm, "W", xml.printable(f"{action.upper()}: {warning}"))
    if event is Event.SAVED:
        _set_saving(vm, "NO")  # a cleanup that fails halfway is retried without the disks
    cause = f"{action} on {row.target.host}: {event.value if event else result['outcome']}"
    if event and accepts(vm, event):
        fire(draft, vm, event, cause=cause)
    else:
        log(draft, vm, "I", cause)


def open_record(draft: Draft, vm: Vm, record: HistoryRecord) -> None:
    """Close the VM's history record, if it has one, and go on with this one."""
    if former := vm.record:
        former.close(draft.call.now)
        draft.add(series.HISTORY.append(vm.oid, former.seq, former.to_xml()))
        record.seq = former.seq + 1
    vm.record = record


def log(draft: Draft, vm: Vm, severity: str, message: str) -> None:
    """Add a line to the VM's log, which is replicated with the change that it describes."""
    entry = {"TIME": draft.call.now, "SEVERITY": severity, "MESSAGE": message}
    draft.add(series.LOG.append(vm.oid, draft.new_id(series.LOG.table), xml.record("ENTRY", entry)))


def explain(draft: Draft, vm: Vm, attribute: str, message: str) -> None:
    """Put a problem into the log, and into the attribute where clients look for it."""
    vm.template.set(attribute, dated(message, draft.call.now))
    log(draft, vm, "E" if attribute == "ERROR" else "W", message)


def _record(draft: Draft, vm: Vm, step: Transition) -> None:
    call = draft.call
    if step.new_record:
        open_record(draft, vm, vm.current_history.continued(call.now))
    record = vm.current_history
    for stamp in step.stamps:
        setattr(record, stamp, call.now)
    if step.reason is not None:
        record.action, record.uid, record.gid = step.reason, call.caller.uid, call.caller.gid
    if step.to is State.RUNNING:
        record.action, record.retime, record.uid, record.gid = 0, 0, -1, -1


def _enter(draft: Draft, vm: Vm, before: State) -> None:
    match vm.lifecycle_state:
        case State.RUNNING:
            vm.deploy_id = work.machine(draft.call, vm)["uuid"]
        case State.PROLOG:
            _set_saving(vm, "YES")  # it may be recreated after its disks were saved
        case State.PENDING:
            vm.deploy_id = ""
        case State.DONE:
            vm.etime = draft.call.now
            # Its persistent images lack what the guest wrote: somebody has to look at them.
            is_unsaved = any(disk.get("SAVE") == "YES" for disk in vm.spec.vectors("DISK"))
            is_deleted = before is State.CLEANUP_DELETE and bool(vm.deploy_id)
            spec.release(draft, vm, damaged=is_unsaved and is_deleted)
        case _:
            pass


def _set_saving(vm: Vm, value: str) -> None:
    """Whether the disks of persistent images have yet to be saved."""
    disks = vm.spec.vectors("DISK")
    vm.spec.remove("DISK")
    for disk in disks:
        vm.spec.add("DISK", Vector({**disk, "SAVE": value}) if "PERSISTENT" in disk else disk)


def _order(draft: Draft, vm: Vm, action: Action, event: Event) -> str:
    """Write an order; what it does."""
    wanted = _work(draft.call, vm, action)
    if wanted["action"] == "inspect" and event is Event.RESUME:
        wanted["wake"] = True
    seconds = {
        "prepare": COPY_SECONDS,
        "save": COPY_SECONDS,
        "shutdown": draft.call.config.shutdown_timeout_seconds,
    }.get(wanted["action"], COMMAND_SECONDS)
    target = Target(DRIVERS[vm.current_history.vm_mad], vm.current_history.hostname)
    draft.order(vm, target, wanted, created=vm.stime, timeout_seconds=seconds, purpose=event.name)
    return wanted["action"]


def _work(call: Call, vm: Vm, action: Action) -> Work:
    match action:
        case "prepare":
            return work.prepare(call, vm)
        case "boot":
            return work.boot(call, vm)
        case "save":
            # A VM that was never booted here has written nothing, and may lack its disks.
            save = work.save(call, vm) if vm.current_history.rstime else None
            return save or _work(call, vm, "cleanup")
        case _:
            return Control(action=action, machine=work.machine(call, vm))
