"""Puts a VM on a host, for an administrator or for the scheduler."""

from collections.abc import Callable

from oned.base.advice import SETTINGS, here
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, not_supported
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import OFFLINE, Capacity, Host
from oned.resources.vms import lifecycle, software
from oned.resources.vms.capacity import demand
from oned.resources.vms.machine import architectures
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files, volumes

_TOO_LATE = (
    ". The VM already has a host. To choose the host yourself, create the VM with --hold, or let"
    " the scheduler wait with SCHED_MAX_WND_TIME in {}. To move it: onevm migrate"
)


def default_datastore(
    call: Call, vm: Vm, host: Host, is_preferred: Callable[[Datastore], bool] = lambda _: False
) -> Datastore:
    """Return the system datastore in a host's cluster that suits the VM best, or raise ``Failure``.

    A stopped or undeployed VM keeps its previous one, if the cluster has it.
    """
    cluster = call.load(Cluster, host.cluster_id)
    if stored_files.is_stored(vm) and vm.current_history.ds_id in cluster.datastores:
        return call.load(Datastore, vm.current_history.ds_id)
    if candidates := [
        store for store in Datastore.load_all(call.reader, cluster.datastores) if store.is_system
    ]:
        return min(candidates, key=lambda store: (not is_preferred(store), volumes.rank(vm, store)))
    raise action_error(
        f"cluster [{cluster.oid}] does not have any datastore of type SYSTEM_DS. Add one with"
        f" 'onecluster adddatastore {cluster.oid} 0'"
    )


def check_capacity(vm: Vm, host: Host, booked: Capacity | None = None) -> None:
    """Raise ``Failure`` if the host has too little free CPU or memory for the VM.

    ``booked`` is the VM's existing reservation there, which it may keep even on an overcommitted
    host.
    """
    needs = demand.capacity(vm)
    free = host.free
    if booked:
        free = Capacity(*(own + max(left, 0) for own, left in zip(booked, free, strict=True)))
    for name, needed, left in zip(("CPU", "memory"), needs, free, strict=False):
        if needed > left:
            raise action_error(
                f"virtual machine [{vm.oid}] does not fit in host [{host.oid}]."
                f" Not enough {name}: {needed}/{left}",
                attribute="HOST_ID",
            )


def deploy(draft: Draft, vm: Vm, host: Host, datastore: Datastore, *, by: str) -> None:
    """Start the operation that deploys a VM on this host and datastore, and clear SCHED_MESSAGE.

    ``by`` names the requester in the VM's log. Raise ``Failure`` if the VM's state, the host or the
    datastore does not allow it.
    """
    kind = "deploy"
    if stored_files.is_stored(vm):
        kind = "deploy-stopped" if stored_files.has_memory(vm) else "deploy-undeployed"
    operation = lifecycle.create(kind, host_id=host.oid, datastore_id=datastore.oid)
    if not lifecycle.accepts(draft, vm, operation):
        hint = _TOO_LATE.format(SETTINGS.fit(here())) if vm.lifecycle_state.is_on_host else ""
        raise action_error(
            f"Deploy action is not available for state {vm.lifecycle_state.name}{hint}",
            attribute="VM_ID",
        )
    if host.state == OFFLINE:
        raise action_error("Host is offline, cannot use it to deploy VM", attribute="HOST_ID")
    if host.target is None:
        raise not_supported(f"VM_MAD {host.vm_mad}", attribute="HOST_ID")
    architectures.check(vm, host)
    software.check(draft.call, vm, host, keeps_memory=stored_files.has_memory(vm))
    if not datastore.is_system:
        raise action_error(
            f"datastore [{datastore.oid}] is not a system datastore.", attribute="DATASTORE_ID"
        )
    if host.cluster_id not in datastore.clusters:
        raise action_error(
            f"datastore [{datastore.oid}] and host [{host.oid}] are not in the same cluster"
            f" [{host.cluster_id}].",
            attribute="DATASTORE_ID",
        )
    vm.template.remove("SCHED_MESSAGE")
    lifecycle.start(draft, vm, operation, cause=f"deploy by {by}")
