"""Turns a VM and the system datastores into the input from which ``choice`` picks a host.

``offers`` has the available hosts and datastores. ``screening`` has the results of the VM's SCHED_*
requirement and rank expressions for them.
"""

from collections.abc import Iterable, Mapping
from functools import cache, partial

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import usage
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings
from oned.resources.hosts.model import Capacity, Host
from oned.resources.vms import affinity, software
from oned.resources.vms.capacity import demand, vnc_ports
from oned.resources.vms.capacity.dedicated import booking
from oned.resources.vms.definition import spec
from oned.resources.vms.ha import evacuation, policy
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role, last_booking
from oned.resources.vms.machine import architectures
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import owners
from oned.resources.vms.scheduler.choice import DatastoreOffer, Request
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import DATASTORES, HOSTS, RANKS, Screening
from oned.resources.vms.storage import stored_files, volumes


def build_request(
    call: Call,
    vm: Vm,
    offers: Offers,
    screening: Screening,
    *,
    keeps_memory: bool = False,
    checks_quota: bool = True,
    counts_followers: bool = True,
    planned: Mapping[int, int] | None = None,
) -> Request:
    """Return the capacity that a VM needs, and the tests that its first or next host must pass.

    For a VM that already has a host, the right to its datastore is not tested, since it keeps the
    datastore. Its console port is tested only if its template named it: any other can change.

    ``keeps_memory`` means that the guest moves without a reboot. ``checks_quota`` also tests
    the quotas of clusters and datastores. ``planned`` has the target hosts of other VMs whose
    migrations have not begun, by VM ID. ``counts_followers`` also demands room for the affined VMs
    that must follow it.
    """
    moves = vm.lifecycle_state.is_on_host
    may = owners.rights(call, owners.of(call, vm))
    port = vnc_ports.port_of(vm)
    if moves and port is not None and not vnc_ports.was_requested(Draft(call), vm, port):
        port = None
    placed = PLACEMENTS.find(call.reader, vm=vm.oid) if vm.record else ()
    hardware = booking.refusals(call, vm, last_booking(placed), keeps_memory=keeps_memory)
    has_memory = keeps_memory or stored_files.may_have_checkpoint(vm)
    missing = software.refusals(vm, call, keeps_memory=has_memory)
    group = affinity.load(call, vm, moves=moves, planned=planned)
    quota = cache(partial(_quota_refusal, call, vm)) if checks_quota else None
    # After a host failure, restarting some of the affined VMs is better than restarting none.
    leads = group and counts_followers and not evacuation.has_fenced_home(call, vm)
    followers = group.followers if group and leads else []
    needs = demand.capacity(vm)

    def refusal(oid: int) -> str:
        """Return why software, CPU, affinity rules or a quota exclude host ``oid``, or ""."""
        host = offers.hosts[oid]
        return (
            missing(host)
            or (group and group.refusal(oid))
            or (quota and quota(host.cluster_id))
            or ""
        )

    return Request(
        needs,
        spec.clusters(call, vm),
        accepts_host=lambda host: screening.accepts(HOSTS, host),
        has_port_on=lambda host: port is None or vnc_ports.is_free(call, host, port),
        may_use_host=lambda host: may(Right.MANAGE, offers.hosts[host]),
        may_use_datastore=lambda store: moves or may(Right.USE, offers.datastores[store]),
        has_architecture=lambda host: architectures.runs_on(vm, offers.hosts[host]),
        uncleared_hosts=frozenset(
            placement.host_id for placement in placed if placement.role == Role.RETIRED
        ),
        can_resume_on=lambda host: (
            offers.hosts[host].vm_mad == vm.current_history.vm_mad
            if moves
            else not stored_files.host_refusal(vm, offers.hosts[host])
        ),
        refusal=refusal,
        hardware_refusal=lambda host: hardware(offers.hosts[host]),
        group_needs=total(needs, *map(demand.capacity, followers)) if followers else None,
        networks=cache(screening.networks.choose) if screening.networks else lambda _cluster: (),
        wants_restart=partial(policy.wants_restart, call, vm),
        mount_refusal=lambda host, store: _mount_refusal(call, vm, offers.hosts[host], store),
        datastore_refusal=cache(
            lambda store: _datastore_refusal(call, vm, store) if checks_quota else ""
        ),
    )


def _mount_refusal(call: Call, vm: Vm, host: Host, datastore: int) -> str:
    """Name a datastore of the VM that the host's last check found unmounted, or return ""."""
    if not (unmounted := findings.of_warned(call, host).unmounted):
        return ""
    of_images = (disk.get("DATASTORE_ID", "") for disk in vm.spec.vectors("DISK"))
    for oid in (datastore, *map(int, filter(str.isdecimal, of_images))):
        if (store := call.peek(Datastore, oid)) and store.base_path in unmounted:
            return f"Datastore {oid} is not mounted"
    return ""


def total(*needs: Capacity) -> Capacity:
    """Return the sum of capacities."""
    return Capacity(*map(sum, zip(*needs, strict=True)))


def _quota_refusal(call: Call, vm: Vm, cluster: int) -> str:
    """Return the error if the VM would exceed a quota for this cluster, or "". Charges nothing."""
    if vm.lifecycle_state.is_on_host and vm.current_history.cid == cluster:
        return ""
    amounts = demand.usage(call, vm).items()
    added = {
        ("VM", str(cluster), key[2]): amount for key, amount in amounts if key[:2] == ("VM", "")
    }
    return _refusal_of(call, vm, added)


def _datastore_refusal(call: Call, vm: Vm, datastore: int) -> str:
    """Return the error if the VM would exceed a quota for this system datastore, or ""."""
    has_disks = vm.lifecycle_state.is_on_host or stored_files.is_stored(vm)
    if has_disks and vm.current_history.ds_id == datastore:
        return ""
    is_counted = demand.counts_in_datastore(call, vm)
    return _refusal_of(call, vm, demand.in_datastore(vm.spec, datastore)) if is_counted else ""


def _refusal_of(call: Call, vm: Vm, added: usage.Usage) -> str:
    """Return the error if ``added`` would exceed a quota of the VM's user or group, or ""."""
    try:
        usage.charge(Draft(call), vm.uid, vm.gid, added)
    except Failure as failure:
        return failure.text.rstrip(".")
    return ""


def datastores(vm: Vm, screening: Screening, found: Iterable[Datastore]) -> list[DatastoreOffer]:
    """Return the suitability and rank of each datastore in ``found``, for a VM without a host."""
    has_own_rank = RANKS[DATASTORES] in screening.wanted
    return [
        DatastoreOffer(
            store.oid,
            store.cluster_ids,
            screening.accepts(DATASTORES, store.oid),
            volumes.refusal(vm, store),
            store.oid == vm.current_history.ds_id
            if stored_files.is_stored(vm)
            else has_own_rank or volumes.is_native(vm, store),
            store.has_own_space and not volumes.host_mb(vm.spec.vectors("DISK"), store),
            screening.score(store),
            policy.could_leave(vm, store),
        )
        for store in found
    ]


def own_datastore(call: Call, vm: Vm) -> DatastoreOffer:
    """Return a deployed VM's current system datastore, as the only candidate for a migration."""
    store = call.view(Datastore, vm.current_history.ds_id)
    return DatastoreOffer(
        store.oid, store.cluster_ids, True, is_shared=store.backend.shares_directories
    )
