"""Chooses hosts for pending VMs, and deploys them.

A ``Batch`` plans with the hosts as the leader has them in memory. ``carry_out`` reads only the
chosen hosts and checks them again, so it does not wait for changes to the others.
A ``Screening`` has the result of evaluating a VM's requirement and rank expressions.

A CLONING VM waits for its images.
"""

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
    """Return the ID, STATE and owner's ID of each PENDING or CLONING VM, sorted by ID."""
    sql = f"SELECT oid, state, uid FROM {Vm.KIND.live_rows} AND state IN (?, ?)"  # noqa: S608
    rows = reader.rows(sql, WAITING)
    return sorted((int(oid or 0), int(state or 0), int(uid or 0)) for oid, state, uid in rows)


class Batch:
    """Plans VMs with the same requirements for one log entry.

    Each VM gets the host that it would get if those before it were already deployed.

    Attributes:
        placements: by VM id; None for a VM that is not ready for a host.
    """

    def __init__(self, offers: Offers, screening: Screening) -> None:
        """Start an empty batch, with its own copy of the free capacity of the hosts and datastores.

        Any evaluation that ``screening`` has left is finished now, without pauses.
        """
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
        """Choose a VM's placement, reserve it within this batch, and return True.

        Return False if the VM has to wait until this batch is deployed. A VM that is locked or not
        PENDING is added with None as its placement.

        Raises:
            Failure: it is the batch's first VM, and fits nowhere.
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
        """Return True if the VM can be planned in this batch.

        It must have the same requirement and rank expressions, and no member of its VM group may be
        in the batch. If it has automatic NICs, or the screening cannot be reused, it must be the
        first VM.
        """
        if requirements(vm) != self._screening.wanted:
            return False
        if self.placements and (self._screening.is_single_use or nics.unconnected(vm)):
            return False
        member = group_membership.of(vm)
        return member is None or member.group_id not in self._groups


def screen(call: Call, oid: int, offers: Offers) -> Screening:
    """Return a screening for a VM, not yet run. It is empty if the VM is locked or not PENDING."""
    vm = call.load(Vm, oid)
    return Screening(call, vm if _is_placeable(vm) else None, offers)


def plan(call: Call, oid: int, offers: Offers) -> Placement | None:
    """Return the placement for one VM without deploying it; None if it is locked or not PENDING.

    Raise ``Failure`` if it fits nowhere. The screening runs without pauses.
    """
    batch = Batch(offers, screen(call, oid, offers))
    batch.add(call, oid)
    return batch.placements[oid]


def carry_out(call: Call, oid: int, placement: Placement | None) -> None:
    """Start deploying the PENDING VM ``oid`` at ``placement``, in a transaction of its own.

    Skip it if ``placement`` is None or no longer available, or the VM is locked. Raise ``Failure``
    if the deployment is refused. A CLONING VM instead leaves that state if its images are ready or
    failed.
    """
    carry_out_all(call, {oid: placement})


def carry_out_all(call: Call, placements: Mapping[int, Placement | None]) -> None:
    """Start deploying PENDING VMs at their ``placements``, given by VM ID, in one transaction.

    A VM is skipped if it is locked, or its placement is None or no longer available. If one
    deployment is refused, raise ``Failure`` and store nothing. A CLONING VM instead leaves that
    state if its images are ready or failed.
    """
    with Draft(call) as draft:
        for oid, placement in placements.items():
            _carry_out(draft, oid, placement)


def _carry_out(draft: Draft, oid: int, placement: Placement | None) -> None:
    """Connect a PENDING VM's automatic NICs, and start deploying it at ``placement``.

    Skip it if it is locked, or ``placement`` is None or no longer available. Raise ``Failure`` if
    capacity, affinity rules or the deployment's own checks refuse it.

    A CLONING VM instead leaves that state if its images are ready or failed.
    """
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
    """Write ``reason`` into the SCHED_MESSAGE of a PENDING VM, unless it is already there."""
    vm = call.load(Vm, oid)
    message = xml.printable(f"Cannot dispatch VM: {reason}")
    if vm.lifecycle_state is State.PENDING and not vm.template.get("SCHED_MESSAGE").endswith(
        message
    ):
        with Draft(call) as draft:
            transitions.explain(draft, draft.edit(Vm, oid), "SCHED_MESSAGE", message)


def _is_placeable(vm: Vm) -> bool:
    """Return True if the VM is PENDING and not locked."""
    return vm.lifecycle_state is State.PENDING and vm.lock is None
