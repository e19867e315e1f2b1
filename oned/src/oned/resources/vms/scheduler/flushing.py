"""Plans the moves of the VMs whose host is *flushed* (disabled and emptied), but starts none.

The leader carries this plan out, and a preview only shows it. It has the checks of a migration, but
does not draft the migration's rows and orders, which costs ten times as much.
"""

from collections.abc import Callable
from dataclasses import replace

from oned.model.calls import access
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
from oned.resources.vms.scheduler.departures import Departures, Terms
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.steps.migration.tables import ROUTES


def plan(
    call: Call, vm: Vm, departures: Departures, check: Callable[[Vm], None]
) -> Steps[int | None]:
    """Book a VM's next host and return its ID, or return None if the VM is moving already.

    Raises ``Failure`` if the VM cannot move. ``check`` is as for ``terms``.
    """
    if vm.current_history.hid != departures.host_id or ROUTES.get(call.reader, vm.oid):
        return None
    return (yield from departures.place(call, vm, terms(call, vm, departures.offers, check)))


def terms(call: Call, first: Vm, offers: Offers, check: Callable[[Vm], None]) -> Terms:
    """Return the terms on which ``first`` and its party migrate, or leave their fenced host.

    ``check`` raises ``Failure`` if the requesting user may not move a VM.
    """

    def check_vm(vm: Vm) -> None:
        check(vm)
        _check_may_leave(call, vm)

    def check_move(vm: Vm, host_id: int) -> None:
        # A busy VM moves once it is idle.
        if vm.lifecycle_state in Resched.KIND.begins_in and not ROUTES.get(call.reader, vm.oid):
            _check_migration(call, vm, offers.hosts[host_id])

    return Terms(check_vm, check_move, has_failed=evacuation.has_fenced_home(call, first))


def preview(call: Call, oid: int, departures: Departures) -> Steps[int | None]:
    """Return ``plan`` for VM ``oid`` as if the caller had flushed its host.

    Raises ``Failure`` also if the caller may not reschedule the VM.
    """

    def check(vm: Vm) -> None:
        call.authorize(access.needs(lifecycle.right(call, "resched"), vm, Vm.KIND, lock=False))

    check(vm := call.load(Vm, oid))
    return plan(call, vm, departures, check)


def as_if_flushed(call: Call, host_id: int) -> Call:
    """Return a call for ``preview``, to which the host appears disabled."""
    call = call.again()
    call.assume(replace(call.load(Host, host_id), state=DISABLED))
    return call


def _check_may_leave(call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM stays, whatever the other hosts are like."""
    if vm.read_only:
        raise action_error(f"It was imported read-only: {vm.read_only}")
    if vm.lifecycle_state.is_failure:
        raise engine.wrong_state("resched", vm)
    if vm.lock:
        raise action_error("It is locked")
    if evacuation.has_fenced_home(call, vm) and vm.lifecycle_state in Resched.KIND.begins_in:
        restore_guard.check(call, vm, "restart")
        evacuation.check_can_leave(call, vm)


def _check_migration(call: Call, vm: Vm, host: Host) -> None:
    """Raise ``Failure`` if the VM's migration to the chosen host would be refused."""
    settings = call.config.migration
    move = migrate.choose(vm, live=bool(settings.live_rescheds), mode=settings.cold_mode)
    restore_guard.check(call, vm, move.KIND.name)
    datastore = call.view(Datastore, vm.current_history.ds_id)
    keeps_memory = rescheduling.keeps_memory(call, vm) or vm.lifecycle_state is State.SUSPENDED
    move.check(call, vm, host, datastore, keeps_memory=keeps_memory)
