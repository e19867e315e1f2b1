"""The scheduler's decisions.

A ``Batch`` plans with the hosts as the leader has them in memory. ``carry_out`` reads only the
chosen hosts and checks them again, so it does not wait for changes to the others.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from copy import copy

from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import objects, xml
from oned.model.pools.objects import PoolObject
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms import (
    allocation,
    architectures,
    deployment,
    holdings,
    spec,
    storing,
    transitions,
    vnc_ports,
    volumes,
)
from oned.resources.vms.dedicated import booking
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role, last_booking
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.choice import (
    DatastoreOffer,
    NoPlacement,
    Placement,
    Request,
    choose,
)
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import DATASTORES, HOSTS, Screening, requirements

WAITING = (State.PENDING.value[0], State.CLONING.value[0])
"""The values of STATE in which the scheduler looks at a VM."""

BATCH_VMS = 16
BATCH_CHARACTERS = 256 * 1024
"""A batch is full with so many VMs, or when their bodies add up to this."""


def waiting(reader: Reader) -> list[tuple[int, int, int]]:
    """Id, STATE and owner of the VMs that wait."""
    sql = "SELECT oid, state, uid FROM vm_pool INDEXED BY vm_pool_access WHERE state IN (?, ?)"
    found = reader.rows(sql, WAITING)
    return sorted((int(oid or 0), int(state or 0), int(uid or 0)) for oid, state, uid in found)


class Batch:
    """Plans VMs with the same requirements for one log entry.

    Each VM gets the host that it would get if those before it were already deployed.

    Attributes:
        placements: by VM id; None for a VM that is not ready for a host.
    """

    def __init__(self, offers: Offers, screening: Screening) -> None:
        for _ in screening.slices:  # finish what the caller has left
            pass
        self.placements: dict[int, Placement | None] = {}
        self._offers = offers
        self._screening = screening
        self._ranking = offers.ranking.copy()
        self._stores = {oid: copy(it) for oid, it in offers.datastores.items()}
        self._used: set[int] = set()
        self._characters = 0

    @property
    def is_full(self) -> bool:
        return len(self.placements) >= BATCH_VMS or self._characters >= BATCH_CHARACTERS

    def add(self, call: Call, oid: int) -> bool:
        """Plan a VM. Return False if it has to wait until this batch is deployed.

        Raises:
            Failure: it is the first, and fits nowhere.
        """
        vm, placement = call.load(Vm, oid), None
        if _is_placeable(vm):
            if requirements(vm) != self._screening.wanted:
                return False
            request = build_request(call, vm, self._offers, self._screening)
            stores = self._datastores(vm)
            try:
                placement = choose(request, self._ranking, list(stores.values()))
            except NoPlacement as reason:
                if self.placements:
                    return False
                raise action_error(str(reason)) from None
            # The batch changes this host's attributes, ports and bookings after they were checked.
            if placement.host in self._used and (
                self._screening.wanted or vnc_ports.port_of(vm) or booking.is_needed(vm)
            ):
                return False
            self._used.add(placement.host)
            self._ranking.book(placement.host, stores[placement.datastore].on_host(request.needs))
            self._stores[placement.datastore].debit(volumes.system_mb(vm.spec.vectors("DISK")))
        self.placements[oid] = placement
        stored = objects.read_body(call.reader, Vm.KIND, oid)
        self._characters += len(stored[1]) if stored else 0
        return True

    def _datastores(self, vm: Vm) -> dict[int, DatastoreOffer]:
        return {
            oid: DatastoreOffer(
                oid,
                it.cluster_ids,
                self._screening.accepts(DATASTORES, oid),
                volumes.refusal(vm, it),
                oid == vm.current_history.ds_id
                if storing.is_stored(vm)
                else volumes.is_native(vm, it),
                it.has_own_space and not volumes.host_mb(vm.spec.vectors("DISK"), it),
            )
            for oid, it in self._stores.items()
        }


def build_request(
    call: Call, vm: Vm, offers: Offers, screening: Screening, *, keeps_memory: bool = False
) -> Request:
    """Describe what a VM needs of a host, and what its owner may use."""
    may, port = _rights_of_owner(call, vm), vnc_ports.port_of(vm)
    placed = PLACEMENTS.find(call.reader, vm=vm.oid) if vm.record else ()
    refusal = booking.refusals(call, vm, last_booking(placed), keeps_memory=keeps_memory)
    return Request(
        holdings.capacity(vm),
        spec.clusters(call, vm),
        accepts_host=lambda host: screening.accepts(HOSTS, host),
        has_port_on=lambda host: port is None or vnc_ports.is_free(call, host, port),
        may_use_host=lambda host: may(Right.MANAGE, offers.hosts[host]),
        may_use_datastore=lambda datastore: may(Right.USE, offers.datastores[datastore]),
        has_architecture=lambda host: architectures.runs_on(vm, offers.hosts[host]),
        uncleared_hosts=frozenset(it.host_id for it in placed if it.role == Role.RETIRED),
        can_resume_on=lambda host: not storing.host_refusal(vm, offers.hosts[host]),
        hardware_refusal=lambda host: refusal(offers.hosts[host]),
    )


def screen(call: Call, oid: int, offers: Offers) -> Screening:
    """Begin to evaluate the requirements of a VM."""
    vm = call.load(Vm, oid)
    return Screening(call, requirements(vm) if _is_placeable(vm) else {}, offers)


def plan(call: Call, oid: int, offers: Offers) -> Placement | None:
    """Plan a single VM without pauses: see ``Batch.add``."""
    batch = Batch(offers, screen(call, oid, offers))
    batch.add(call, oid)
    return batch.placements[oid]


def carry_out(call: Call, oid: int, placement: Placement | None) -> None:
    """Deploy a VM as planned, or submit one whose images have become ready."""
    carry_out_all(call, {oid: placement})


def carry_out_all(call: Call, placements: Mapping[int, Placement | None]) -> None:
    """Carry out a batch in one change."""
    with Draft(call) as draft:
        for oid, placement in placements.items():
            _carry_out(draft, oid, placement)


def _carry_out(draft: Draft, oid: int, placement: Placement | None) -> None:
    call = draft.call
    vm = call.load(Vm, oid)
    if vm.lifecycle_state is State.CLONING:
        if (state := allocation.readiness(call, vm)) is not State.CLONING:
            cause = "image failed" if state.is_failure else "submitted"
            allocation.submit(draft, draft.update(vm), state, cause=cause)
    elif placement and _is_placeable(vm):
        host, store = draft.edit(Host, placement.host), call.view(Datastore, placement.datastore)
        if host.state == MONITORED and store.is_enabled and not volumes.refusal(vm, store):
            deployment.check_capacity(vm, host)
            deployment.deploy(draft, draft.update(vm), host, store, by="the scheduler")


def explain(call: Call, oid: int, reason: str) -> None:
    """Show on a VM why it stays pending, unless it says so already."""
    vm, message = call.load(Vm, oid), xml.printable(f"Cannot dispatch VM: {reason}")
    if vm.lifecycle_state is State.PENDING and not vm.template.get("SCHED_MESSAGE").endswith(
        message
    ):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)


def _is_placeable(vm: Vm) -> bool:
    return vm.lifecycle_state is State.PENDING and vm.lock is None


def _rights_of_owner(call: Call, vm: Vm) -> Callable[[Right, PoolObject], bool]:
    user, rules = User.load(call.reader, vm.uid), call.rules
    groups = frozenset(user.groups if user else ())
    owner = Caller(vm.uid, vm.gid, vm.uname, vm.gname, groups, umask=0)
    return lambda right, it: not access.refusal(owner, access.needs(right, it, it.KIND), rules)
