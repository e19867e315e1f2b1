"""Where the files of stopped and undeployed VMs are kept, and where such VMs can resume."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.model import Vm

STORED = (State.STOPPED, State.UNDEPLOYED)

UNDEPLOY, UNDEPLOY_HARD, STOP = _REASONS = 5, 6, 9
"""Values of ACTION in a history record. They tell a resumed VM from a new one while it waits."""

_MAY_HAVE_CHECKPOINT = {
    *(state for state in State if "SUSPEND" in state.name or "STOP" in state.name),
    *(State.PROLOG_RESUME, State.SAVE_MIGRATE, State.PROLOG_MIGRATE, State.BOOT_MIGRATE),
}


def is_stored(vm: Vm) -> bool:
    """Whether the VM has disks, but no host."""
    return bool(vm.record and vm.record.action in _REASONS) and not vm.lifecycle_state.is_on_host


def may_have_checkpoint(vm: Vm) -> bool:
    """Whether its guest may continue from saved memory, instead of booting."""
    return vm.lifecycle_state in _MAY_HAVE_CHECKPOINT or has_memory(vm)


def has_memory(vm: Vm) -> bool:
    """Whether it was stopped, and will continue from its checkpoint."""
    return is_stored(vm) and vm.current_history.action == STOP


def keeper(call: Call, vm: Vm) -> Datastore:
    """Choose the datastore whose storage host or mount gets the files of a VM on local storage."""
    at = vm.current_history
    if (system := call.view(Datastore, at.ds_id)).bridge:
        return system
    own = [int(disk["DATASTORE_ID"]) for disk in vm.spec.vectors("DISK") if "IMAGE_ID" in disk]
    # Prefer a host that also reaches the disks outside the directory.
    own.sort(key=lambda oid: call.view(Datastore, oid).backend.disk_type.is_in_directory)
    for oid in (*own, *sorted(call.view(Cluster, at.cid).datastores)):
        found = call.view(Datastore, oid)
        if not (found.is_system or found.is_dummy) and (
            found.bridge or found.backend.shares_directories
        ):
            return found
    raise action_error(
        f"The files of VM {vm.oid} need a storage host, because front-ends keep none. Name one"
        f' with "echo BRIDGE_LIST=HOST | onedatastore update {system.oid} --append"'
    )


def working_host(call: Call, vm: Vm) -> str:
    """Choose a host to work on files that all hosts reach: the VM's last one, while that is up."""
    at = vm.current_history
    if (last := Host.load(call.reader, at.hid)) and last.state == MONITORED:
        return last.name
    clusters = Cluster.load_all(call.reader, call.view(Datastore, at.ds_id).clusters)
    for cluster in sorted(clusters, key=lambda it: it.oid != at.cid):
        for oid in sorted(cluster.hosts):
            host = call.view(Host, oid)
            if host.state == MONITORED and (host.vm_mad == DUMMY) == (at.vm_mad == DUMMY):
                return host.name
    return last.name if last else at.hostname


def host_refusal(vm: Vm, host: Host) -> str:
    """Why a VM cannot resume on a host; empty if it can, or if it is new."""
    if not is_stored(vm) or (old := vm.current_history.vm_mad) == host.vm_mad:
        return ""
    if has_memory(vm) or DUMMY in (old, host.vm_mad):
        return f"The VM needs a host with VM_MAD {old}, but host [{host.oid}] has {host.vm_mad}"
    return ""


def datastore_refusal(vm: Vm, datastore: Datastore) -> str:
    """Why a stored VM cannot resume in a system datastore; empty if it can."""
    at = vm.current_history
    backend = BY_TM_MAD[at.tm_mad]
    if datastore.oid == at.ds_id:
        return ""
    if backend.shares_directories or not backend.can_migrate:
        return f"The VM's disks are in system datastore {at.ds_id}, not in {datastore.oid}"
    if datastore.backend != backend:
        return f"The VM's disks need TM_MAD {at.tm_mad}, unlike system datastore {datastore.oid}"
    return ""
