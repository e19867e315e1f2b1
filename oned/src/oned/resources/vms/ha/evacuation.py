"""Moves VMs off a fenced host, one that was powered off or cut off from storage.

Each decision checks the fence again, since the host may be back.
"""

from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import xml
from oned.model.takeover import is_reported
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.notifications import incidents
from oned.resources.vms import affinity, lifecycle
from oned.resources.vms.ha import policy
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import Role, Run, engine, restore_guard, store, takeover
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration import checks
from oned.resources.vms.steps.power import UP


def has_fenced_home(call: Call, vm: Vm) -> bool:
    return vm.lifecycle_state.is_on_host and policy.is_fenced(call, vm, vm.current_history.hid)


def settle(call: Call, oid: int) -> None:
    """Recover the VM ``oid`` from a fenced host as far as is possible without choosing a new host.

    Each call does only the first of these that applies:

    - Give up its retired placements on fenced hosts.
    - Let an operation that involves several hosts, or a stopped VM's files, go on without the
      fenced host.
    - If the VM cannot move and its HA_POLICY allows it, begin to recreate it from its images. That
      loses its disks' contents.

    Does nothing while another zone may be running the VMs, or if a restart is unsafe after a
    restore of the zone.
    """
    vm = call.load(Vm, oid)
    draft = Draft(call)
    run = store.load(draft, vm)
    lost = [
        placement for placement in run.placements if policy.is_fenced(call, vm, placement.host_id)
    ]
    if not lost or is_reported(call.reader) or restore_guard.objection(call, vm, "restart"):
        return
    cause = f"host {lost[0].hostname} is fenced"
    if retired := [placement for placement in lost if placement.role == Role.RETIRED]:
        with draft, store.editing(draft, draft.update(vm)) as run, engine.transition(run, cause):
            for placement in retired:
                takeover.write_off(run, placement)
    elif run.spans_hosts or run.is_stored:
        with store.editing(draft, draft.update(vm)) as run, engine.transition(run, cause):
            is_changed = engine.redirect(
                run,
                {Role(placement.role) for placement in lost},
                is_portable=not policy.obstacle(run),
                restarts=policy.of(call, vm) != policy.NONE,
            )
        if is_changed:
            draft.commit()
    elif policy.needs_host(run) and policy.obstacle(run) and policy.may_recreate(run):
        with draft:
            lifecycle.start(draft, draft.update(vm), lifecycle.create("rebuild"), cause=cause)
            text = f"VM {oid} is created again from its images, since {cause}"
            incidents.record(draft, incidents.RESTARTED, oid, text)


def is_due(call: Call, oid: int) -> bool:
    """Return True if the VM's home is fenced and its HA_POLICY asks for a new host now.

    Raises:
        Failure: a new host is due, but the VM cannot move.
    """
    vm = call.load(Vm, oid)
    run = store.load(Draft(call), vm)
    if not policy.needs_host(run) or run.spans_hosts or not has_fenced_home(call, vm):
        return False
    policy.check_no_takeover(call)
    restore_guard.check(call, vm, "restart")
    _check_portable(run)
    return True


def carry_out(call: Call, oid: int, host_id: int) -> None:
    """Move the VM ``oid`` from its fenced home to the host ``host_id``.

    Does nothing unless its HA_POLICY still asks for a new host, and that host is MONITORED. Raises
    ``Failure`` if the VM cannot move, or the host cannot take it.
    """
    call.audit_event = describing.by_leader("ha.evacuate")
    host = call.load(Host, host_id)
    if is_due(call, oid) and host.state == MONITORED:
        affinity.check(call, call.load(Vm, oid), host_id, moves=True)
        with Draft(call) as draft:
            vm = draft.edit(Vm, oid)
            former = vm.current_history.hostname
            text = f"VM {oid} restarts on {host.name}, since {former} is fenced"
            move(draft, vm, host, enforce=True, by="HA_POLICY")
            incidents.record(draft, incidents.RESTARTED, oid, text)


def move(draft: Draft, vm: Vm, host: Host, *, enforce: bool, by: str) -> None:
    """Give a VM whose home is fenced to another host, where its guest or operation continues.

    ``enforce`` checks the host's capacity. ``by`` names the initiator in the VM's log.

    Raises:
        Failure: the VM cannot move, or the host cannot take it.
    """
    call = draft.call
    current = store.load(draft, vm)
    restore_guard.check(call, vm, "restart")
    _check_portable(current)
    datastore = call.view(Datastore, vm.current_history.ds_id)
    checks.check_target(call, vm, host, datastore)
    checks.check_hypervisor(vm, host, keeps_memory=current.state not in UP)
    if enforce:
        checks.check_capacity(vm, host, datastore)
    cause = f"host {vm.current_history.hostname} is fenced; moved to {host.name} by {by}"
    vm.template.remove("SCHED_MESSAGE")
    with store.editing(draft, vm) as run, engine.transition(run, cause):
        if is_idle(run):
            engine.impose(run, lifecycle.create("restart" if run.state in UP else "relocate"))
        engine.restart_afterwards(run)
        takeover.move(run, host)


def explain(call: Call, oid: int, reason: str) -> None:
    """Write the ``reason`` why a VM stays on its fenced host into its SCHED_MESSAGE and its log.

    Does nothing if SCHED_MESSAGE already gives that reason, or the host is no longer fenced.
    """
    vm = call.load(Vm, oid)
    message = xml.printable(f"Cannot restart VM elsewhere: {reason}")
    if has_fenced_home(call, vm) and not vm.template.get("SCHED_MESSAGE").endswith(message):
        with Draft(call) as draft:
            transitions.explain(draft, draft.update(vm), "SCHED_MESSAGE", message)


def check_can_leave(call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's home is fenced, and no other host can take it over."""
    if has_fenced_home(call, vm):
        _check_portable(store.load(Draft(call), vm))


def _check_portable(run: Run) -> None:
    """Raise ``Failure`` unless another host can take over the VM's files and open operation."""
    if reason := policy.obstacle(run):
        raise action_error(reason)
    if is_idle(run):
        return
    if run.awaited is None:
        raise action_error(f"It has failed. First run: onevm recover --retry {run.vm.oid}")
    is_at_home = not run.spans_hosts and run.awaited.host_id == run.vm.current_history.hid
    if not is_at_home or not engine.operation_of(run).may_change_host(run):
        raise action_error(f'Its operation "{run.current.kind}" needs the fenced host')
