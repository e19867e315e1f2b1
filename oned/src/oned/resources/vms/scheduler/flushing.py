"""Plans the moves of the VMs whose host is *flushed* (disabled and emptied), but starts none.

The leader carries this plan out, and a preview only shows it. It has the checks of a migration, but
does not draft the migration's rows and orders, which costs ten times as much.
"""

from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.slices import Steps
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import DISABLED, Host
from oned.resources.vms import lifecycle
from oned.resources.vms.ha import evacuation
from oned.resources.vms.lifecycle import engine, restore_guard
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import migrate
from oned.resources.vms.operations.resched import Resched
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.departures import Departures
from oned.resources.vms.steps.migration.tables import ROUTES


def plan(call: Call, vm: Vm, departures: Departures) -> Steps[int | None]:
    """Book a VM's next host and return its ID, or return None if the VM is moving already.

    Raises ``Failure`` if the VM cannot move.
    """
    if vm.current_history.hid != departures.host_id or ROUTES.get(call.reader, vm.oid):
        return None
    _check_may_leave(vm)
    target = yield from departures.choose(call, vm)
    if vm.lifecycle_state in Resched.KIND.begins_in:  # A busy VM moves once it is idle.
        _check_move(call, vm, departures.offers.hosts[target])
    departures.book(vm, target)
    return target


def preview(call: Call, oid: int, departures: Departures) -> Steps[int | None]:
    """Return ``plan`` for VM ``oid`` as if the caller had flushed its host.

    Raises ``Failure`` also if the caller may not reschedule the VM.
    """
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, "resched"), lock=False)
    return plan(call, vm, departures)


def as_if_flushed(call: Call, host_id: int) -> Call:
    """Return a call for ``preview``, to which the host appears disabled."""
    call = call.again()
    call.assume(replace(call.load(Host, host_id), state=DISABLED))
    return call


def _check_may_leave(vm: Vm) -> None:
    """Raise ``Failure`` if the VM stays, whatever the other hosts are like."""
    if vm.read_only:
        raise action_error(f"It was imported read-only: {vm.read_only}")
    if vm.lifecycle_state.is_failure:
        raise engine.wrong_state("resched", vm)
    if vm.lock:
        raise action_error("It is locked")


def _check_move(call: Call, vm: Vm, host: Host) -> None:
    """Raise ``Failure`` if the VM's migration or evacuation to the chosen host would be refused."""
    if evacuation.has_fenced_home(call, vm):
        restore_guard.check(call, vm, "restart")
        evacuation.check_can_leave(call, vm)
        return
    settings = call.config.migration
    move = migrate.choose(vm, live=bool(settings.live_rescheds), mode=settings.cold_mode)
    restore_guard.check(call, vm, move.KIND.name)
    datastore = call.view(Datastore, vm.current_history.ds_id)
    keeps_memory = rescheduling.keeps_memory(call, vm) or vm.lifecycle_state is State.SUSPENDED
    move.check(call, vm, host, datastore, keeps_memory=keeps_memory)
