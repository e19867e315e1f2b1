"""Predicts which VMs the scheduler cannot move when their host is *flushed* (disabled and emptied).

It uses the scheduler's choice of a host and the checks of a migration, but starts none: drafting a
migration's rows and orders costs ten times as much. ``offers`` has the available hosts.
"""

from collections.abc import Hashable, Iterator

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import DISABLED, Host
from oned.resources.vms import lifecycle
from oned.resources.vms.capacity import demand
from oned.resources.vms.ha import evacuation
from oned.resources.vms.lifecycle import engine, restore_guard
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import migrate
from oned.resources.vms.operations.resched import Resched
from oned.resources.vms.scheduler import rescheduling
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements


class Simulation:
    """Moves the VMs of one host in memory, one after the other. Nothing is stored."""

    def __init__(self, call: Call, host_id: int, offers: Offers) -> None:
        """Make ``call`` and ``offers`` treat the host as disabled. Use neither for other work."""
        home = call.load(Host, host_id)
        home.state = DISABLED
        call.assume(home)
        offers.put_host(host_id, home)
        self._call = call
        self._offers = offers
        self._right = lifecycle.right(call, "resched")
        self._screenings: dict[Hashable, Screening] = {}
        self._targets: dict[int, int] = {}

    def move(self, oid: int) -> Iterator[None]:
        """Choose a VM's next host, and reserve its CPU and memory there. Yield to allow pauses.

        Raises:
            Failure: the caller may not reschedule the VM, or it cannot move.
        """
        call = self._call
        offers = self._offers
        vm = call.load_authorized(Vm, oid, self._right, lock=False)
        _check_may_leave(vm)
        key = tuple(requirements(vm).items())
        if key not in self._screenings:
            screening = Screening(call, vm, offers)
            yield from screening.slices
            self._screenings[key] = screening
        target = rescheduling.best_host(
            call, vm, offers, self._screenings[key], planned=self._targets
        )
        if vm.lifecycle_state in Resched.KIND.begins_in:  # A busy VM moves once it is idle.
            _check_move(call, vm, offers.hosts[target])
        offers.ranking.book(target, demand.capacity(vm))
        self._targets[oid] = target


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
