"""Puts a VM on a host, for an administrator or for the scheduler."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, not_supported
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.vms import holdings, transitions
from oned.resources.vms.lifecycle import Event
from oned.resources.vms.model import HistoryRecord, Vm


def default_datastore(call: Call, host: Host) -> Datastore:
    """The system datastore with the lowest id in a host's cluster."""
    cluster = call.load(Cluster, host.cluster_id)
    for datastore in Datastore.load_all(call.reader, cluster.datastores):
        if datastore.is_system:
            return datastore
    raise action_error(
        f"cluster [{cluster.oid}] does not have any datastore of type SYSTEM_DS. Add one with"
        f" 'onecluster adddatastore {cluster.oid} 0'"
    )


def check_capacity(vm: Vm, host: Host) -> None:
    needs, free = holdings.capacity(vm), host.free
    for name, needed, left in zip(("CPU", "memory"), needs, free, strict=False):
        if needed > left:
            raise action_error(
                f"virtual machine [{vm.oid}] does not fit in host [{host.oid}]."
                f" Not enough {name}: {needed}/{left}"
            )


def deploy(draft: Draft, vm: Vm, host: Host, datastore: Datastore, *, by: str) -> None:
    """Open the VM's history record on a host, and order its disks there."""
    if not transitions.accepts(vm, Event.DEPLOY):
        raise action_error(f"Deploy action is not available for state {vm.lifecycle_state.name}")
    if host.state == OFFLINE:
        raise action_error("Host is offline, cannot use it to deploy VM")
    if host.target is None:
        raise not_supported(f"VM_MAD {host.vm_mad}")
    if not datastore.is_system:
        raise action_error(f"datastore [{datastore.oid}] is not a system datastore.")
    if host.cluster_id not in datastore.clusters:
        raise action_error(
            f"datastore [{datastore.oid}] and host [{host.oid}] are not in the same cluster"
            f" [{host.cluster_id}]."
        )
    record = HistoryRecord(
        oid=vm.oid,
        hostname=host.name,
        hid=host.oid,
        cid=host.cluster_id,
        stime=draft.call.now,
        vm_mad=host.vm_mad,
        tm_mad=datastore.tm_mad,
        ds_id=datastore.oid,
    )
    transitions.open_record(draft, vm, record)
    if "TM_MAD_SYSTEM" not in vm.spec:  # OpenNebula's schema requires it
        vm.spec.set("TM_MAD_SYSTEM", "ssh" if datastore.tm_mad == "ssh" else "local")
    vm.template.remove("SCHED_MESSAGE")
    transitions.fire(draft, vm, Event.DEPLOY, cause=f"deploy by {by}")
