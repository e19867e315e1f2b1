"""Finds other hosts for the VMs with RESCHED, a few at a time on each host.

``offers`` has the available hosts, and ``screening`` the results of the VM's SCHED_* expressions
for them.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import xml
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms import affinity, lifecycle
from oned.resources.vms.ha import evacuation
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import migrate
from oned.resources.vms.operations.migrate import SAVE
from oned.resources.vms.scheduler import demands
from oned.resources.vms.scheduler.choice import (
    DatastoreOffer,
    HostOffer,
    NoPlacement,
    Request,
    choose,
)
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening
from oned.resources.vms.steps.migration.tables import MARKS, ROUTES

_HOPELESS_HOSTS_TRIED = 20


def busy_hosts(call: Call) -> set[int]:
    """Return the IDs of the hosts that have reached their limit of concurrent migrations."""
    load = Counter(oid for it in ROUTES.find(call.reader) for oid in {it.source_id, it.target_id})
    return {oid for oid, count in load.items() if count >= call.config.migration.max_per_host}


def screen(call: Call, oid: int, offers: Offers) -> Screening:
    """Return a ``Screening``, not yet run, that evaluates the requirements and ranks of a VM."""
    return Screening(call, call.load(Vm, oid), offers)


def keeps_memory(call: Call, vm: Vm) -> bool:
    """Return True if the VM is RUNNING, and the scheduler would move it without a reboot."""
    settings = call.config.migration
    return (
        vm.lifecycle_state is State.RUNNING
        and bool(settings.live_rescheds or settings.cold_mode == SAVE)
        and not evacuation.has_fenced_home(call, vm)
    )


def plan(call: Call, oid: int, offers: Offers, screening: Screening) -> int | None:
    """Return the ID of a VM's next host.

    Return None if RESCHED is not set, or all hosts that fit are at their limit of migrations.

    Raises:
        Failure: the VM or an affined one on its host is locked, or no other host fits.
    """
    vm = call.load(Vm, oid)
    if not vm.resched:
        return None
    if vm.lock:
        raise action_error("It is locked")
    if not evacuation.has_fenced_home(call, vm):
        here = [
            it.vm for it in affinity.mates(call, vm) if it.destination == vm.current_history.hid
        ]
        for mate in Vm.load_all(call.reader, here[: affinity.FOLLOWERS_MAX]):
            if mate.lock:
                raise affinity.held_by(mate.oid)
    busy = busy_hosts(call)
    chosen = choose_host(call, oid, offers, screening, busy)
    return None if chosen in busy else chosen


def choose_host(
    call: Call, oid: int, offers: Offers, screening: Screening, busy: Collection[int] = ()
) -> int:
    """Return the ID of the best other host for VM ``oid``, or raise ``Failure`` if none fits.

    A host whose ID is in ``busy`` is chosen only if no other fits.
    """
    return best_host(call, call.load(Vm, oid), offers, screening, busy=busy)


def best_host(
    call: Call,
    vm: Vm,
    offers: Offers,
    screening: Screening,
    *,
    busy: Collection[int] = (),
    planned: Mapping[int, int] | None = None,
) -> int:
    """Return the ID of the best other host for a loaded VM, as ``choose_host`` does.

    ``planned`` maps IDs of other VMs to the hosts on which affinity rules should assume them.
    """
    request = demands.build_request(
        call, vm, offers, screening, keeps_memory=keeps_memory(call, vm), planned=planned
    )
    ordered = screening.ordered(offers.ranking)
    if busy:
        ordered = sorted(ordered, key=lambda offer: offer.oid in busy)
    return first_fitting(call, vm, offers, request, ordered, [demands.own_datastore(call, vm)])


def first_fitting(  # noqa: PLR0917
    call: Call,
    vm: Vm,
    offers: Offers,
    request: Request,
    hosts: Iterable[HostOffer],
    stores: Sequence[DatastoreOffer],
) -> int:
    """Return the ID of the first of ``hosts`` to which a VM can move, or raise ``Failure``."""
    home = vm.current_history
    occupied = {home.hid, *(row.host_id for row in PLACEMENTS.find(call.reader, vm=vm.oid))}
    others = (
        offer
        for offer in hosts
        if offer.oid not in occupied
        and (host := offers.hosts.get(offer.oid))
        and host.vm_mad == home.vm_mad
    )
    if (first := next(others, None)) is None:
        raise action_error(f"No other host with VM_MAD {home.vm_mad} is enabled")
    try:
        return choose(request, _worth_trying(chain([first], others), request, stores), stores).host
    except NoPlacement as reason:
        raise action_error(str(reason)) from None


def _worth_trying(
    hosts: Iterable[HostOffer], request: Request, stores: Sequence[DatastoreOffer]
) -> Iterator[HostOffer]:
    """Yield the hosts that have one of ``stores`` and enough CPU and memory, then a few others.

    Those few give the reason if none fits. Trying all would take minutes in a large, full zone.
    """
    clusters = frozenset[int]().union(*(store.clusters for store in stores))
    needs = request.needs
    full: list[HostOffer] = []
    unsuitable: list[HostOffer] = []
    for host in hosts:
        if host.cluster not in clusters or not request.accepts_host(host.oid):
            unsuitable.append(host)
        elif needs.cpu <= host.free.cpu and needs.memory_kb <= host.free.memory_kb:
            yield host
        else:
            full.append(host)
    unsuitable.sort(key=lambda host: host.cluster not in clusters)
    yield from (full + unsuitable)[:_HOPELESS_HOSTS_TRIED]


def carry_out(call: Call, oid: int, host_id: int | None) -> None:
    """Start moving a VM to ``host_id``, or remove it from the queue if RESCHED is no longer set.

    A VM on a fenced host is evacuated instead of migrated. Does nothing if there is no monitored
    target, or the VM is locked. Raises ``Failure`` if the move is refused, as in a state that
    allows no migration. If only an open operation, such as a backup, blocks it, the VM stays
    queued.
    """
    vm = call.load(Vm, oid)
    with Draft(call) as draft:
        if not vm.resched or (
            host_id is not None and not vm.lock and begin_move(draft, vm, host_id, "the scheduler")
        ):
            draft.delete(MARKS, oid)


def begin_move(
    draft: Draft, vm: Vm, host_id: int, by: str, planned: Mapping[int, int] | None = None
) -> bool:
    """Begin to migrate a VM to ``host_id``, or to evacuate it if its own host is fenced.

    Return False if that host is not monitored, or an open operation blocks the VM. Raise
    ``Failure`` if the move is refused. ``by`` names the initiator in the VM's log, and ``planned``
    is as for ``best_host``.
    """
    call = draft.call
    host = call.load(Host, host_id)
    if host.state != MONITORED:
        return False
    affinity.check(call, vm, host_id, moves=True, planned=planned)
    if evacuation.has_fenced_home(call, vm):
        evacuation.move(draft, draft.update(vm), host, enforce=True, by=by)
        return True
    settings = call.config.migration
    move = migrate.choose(vm, live=bool(settings.live_rescheds), mode=settings.cold_mode)
    move.host_id = host_id
    move.enforce = True
    if is_accepted := lifecycle.accepts(draft, vm, move):
        lifecycle.start(draft, draft.edit(Vm, vm.oid), move, cause=f"migrate by {by}")
    return is_accepted


def explain(call: Call, oid: int, reason: str) -> None:
    """Write ``reason`` into the SCHED_MESSAGE of a VM with RESCHED, unless it is already there."""
    vm = call.load(Vm, oid)
    message = xml.printable(f"Cannot reschedule VM: {reason}")
    if vm.resched and not vm.template.get("SCHED_MESSAGE").endswith(message):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)
