"""The scheduler's decisions.

A ``Batch`` plans with the hosts as the leader has them in memory. ``carry_out`` reads only the
chosen hosts and checks them again, so it does not wait for changes to the others.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.pools import objects, xml
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms import affinity
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.dedicated import booking
from oned.resources.vms.definition import allocation
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import deployment, group_membership
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vms.scheduler import demands, networks
from oned.resources.vms.scheduler.choice import NoPlacement, Placement, choose
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements
from oned.resources.vms.storage import volumes

WAITING = (State.PENDING.value[0], State.CLONING.value[0])
"""The values of STATE in which the scheduler looks at a VM."""

BATCH_VMS = 16
BATCH_CHARACTERS = 256 * 1024
"""A batch is full with so many VMs, or when their bodies add up to this."""


def waiting(reader: Reader) -> list[tuple[int, int, int]]:
    """Id, STATE and owner of the VMs that wait."""
    sql = f"SELECT oid, state, uid FROM {Vm.KIND.live_rows} AND state IN (?, ?)"  # noqa: S608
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
        self._groups: set[int] = set()
        self._characters = 0

    @property
    def is_full(self) -> bool:
        return len(self.placements) >= BATCH_VMS or self._characters >= BATCH_CHARACTERS

    def add(self, call: Call, oid: int) -> bool:
        """Plan a VM. Return False if it has to wait until this batch is deployed.

        Raises:
            Failure: it is the first, and fits nowhere.
        """
        vm = call.load(Vm, oid)
        placement = None
        if _is_placeable(vm):
            if not self._admits(vm):
                return False
            screening = self._screening
            # The deployment checks cluster quotas anyway. Only a VM that has failed looks ahead.
            request = demands.build_request(
                call, vm, self._offers, screening, checks_quota="SCHED_MESSAGE" in vm.template
            )
            stores = {it.oid: it for it in demands.datastores(vm, screening, self._stores.values())}
            try:
                placement = choose(request, screening.ordered(self._ranking), list(stores.values()))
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
            if member := group_membership.of(vm):
                self._groups.add(member.group_id)
            self._ranking.book(placement.host, stores[placement.datastore].on_host(request.needs))
            self._stores[placement.datastore].debit(volumes.system_mb(vm.spec.vectors("DISK")))
        self.placements[oid] = placement
        stored = objects.read_body(call.reader, Vm.KIND, oid)
        self._characters += len(stored[1]) if stored else 0
        return True

    def _admits(self, vm: Vm) -> bool:
        """Whether the screening and the stored groups still hold for a VM."""
        if requirements(vm) != self._screening.wanted:
            return False
        if self.placements and (self._screening.is_single_use or nics.unconnected(vm)):
            return False
        member = group_membership.of(vm)
        return member is None or member.group_id not in self._groups


def screen(call: Call, oid: int, offers: Offers) -> Screening:
    """Begin to evaluate the requirements of a VM."""
    vm = call.load(Vm, oid)
    return Screening(call, vm if _is_placeable(vm) else None, offers)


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
        host = draft.edit(Host, placement.host)
        store = call.view(Datastore, placement.datastore)
        if host.state == MONITORED and store.is_enabled and not volumes.refusal(vm, store):
            deployment.check_capacity(vm, host)
            affinity.check(call, vm, host.oid, moves=False)
            networks.complete(draft, draft.update(vm), host.cluster_id, placement.networks)
            deployment.deploy(draft, vm, host, store, by="the scheduler")


def explain(call: Call, oid: int, reason: str) -> None:
    """Show on a VM why it stays pending, unless it says so already."""
    vm = call.load(Vm, oid)
    message = xml.printable(f"Cannot dispatch VM: {reason}")
    if vm.lifecycle_state is State.PENDING and not vm.template.get("SCHED_MESSAGE").endswith(
        message
    ):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)


def _is_placeable(vm: Vm) -> bool:
    return vm.lifecycle_state is State.PENDING and vm.lock is None
