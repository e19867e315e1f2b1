"""Where the files of stopped and undeployed VMs are kept, and where such VMs can resume."""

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
    """Return True if the VM was stopped or undeployed, so that it has disks but no host."""
    return bool(vm.record and vm.record.action in _REASONS) and not vm.lifecycle_state.is_on_host


def may_have_checkpoint(vm: Vm) -> bool:
    """Return True if the VM's guest may continue from saved memory, instead of booting."""
    return vm.lifecycle_state in _MAY_HAVE_CHECKPOINT or has_memory(vm)


def has_memory(vm: Vm) -> bool:
    """Return True if the VM has no host after ``onevm stop``, and will continue from saved
    memory.
    """
    return is_stored(vm) and vm.current_history.action == STOP


def keeper(call: Call, vm: Vm) -> Datastore:
    """Return the datastore that keeps the files of a VM on local storage while it has no host.

    That is the shared datastore of an image that a thin clone or a link needs, or else the VM's
    system datastore if it has a storage host. Otherwise it is a non-system datastore of the VM's
    images or cluster with a storage host or shared directories. Raises ``Failure`` if there is
    none.
    """
    record = vm.current_history
    for disk in vm.spec.vectors("DISK"):
        if "IMAGE_ID" in disk and disk.get("LN_TARGET") == "NONE":
            if (home := call.view(Datastore, int(disk["DATASTORE_ID"]))).backend.shares_directories:
                return home  # A storage host may lack the image.
    if (system := call.view(Datastore, record.ds_id)).bridge:
        return system
    of_images = [
        int(disk["DATASTORE_ID"]) for disk in vm.spec.vectors("DISK") if "IMAGE_ID" in disk
    ]
    # Prefer a host that also reaches the disks outside the directory.
    of_images.sort(key=lambda oid: call.view(Datastore, oid).backend.disk_type.is_in_directory)
    for oid in (*of_images, *sorted(call.view(Cluster, record.cid).datastores)):
        datastore = call.view(Datastore, oid)
        if not (datastore.is_system or datastore.is_dummy) and (
            datastore.bridge or datastore.backend.shares_directories
        ):
            return datastore
    raise action_error(
        f"The files of VM {vm.oid} need a storage host, because front-ends keep none. Name one"
        f' with "echo BRIDGE_LIST=HOST | onedatastore update {system.oid} --append"'
    )


def working_host(call: Call, vm: Vm) -> str:
    """Return the name of a host that can work on the VM's files in shared storage.

    That is the VM's last host, unless it is down and another one with the datastore is up.
    """
    record = vm.current_history
    if (last := Host.load(call.reader, record.hid)) and last.state == MONITORED:
        return last.name
    clusters = Cluster.load_all(call.reader, call.view(Datastore, record.ds_id).clusters)
    for cluster in sorted(clusters, key=lambda it: it.oid != record.cid):
        for oid in sorted(cluster.hosts):
            host = call.view(Host, oid)
            if host.state == MONITORED and (host.vm_mad == DUMMY) == (record.vm_mad == DUMMY):
                return host.name
    return last.name if last else record.hostname


def host_refusal(vm: Vm, host: Host) -> str:
    """Return why a stopped or undeployed VM cannot resume on a host, or "". Other VMs give ""."""
    if not is_stored(vm) or (old := vm.current_history.vm_mad) == host.vm_mad:
        return ""
    if has_memory(vm) or DUMMY in (old, host.vm_mad):
        return f"The VM needs a host with VM_MAD {old}, but host [{host.oid}] has {host.vm_mad}"
    return ""


def datastore_refusal(vm: Vm, datastore: Datastore) -> str:
    """Return why a stopped or undeployed VM cannot simply resume in a system datastore, or "".

    The scheduler keeps to this. A deployment that names the datastore may also move the VM.
    """
    record = vm.current_history
    backend = BY_TM_MAD[record.tm_mad]
    if datastore.oid == record.ds_id:
        return ""
    if backend.shares_directories or not backend.can_migrate:
        return f"The VM's disks are in system datastore {record.ds_id}, not in {datastore.oid}"
    if datastore.backend != backend:
        return (
            f"The VM's disks need TM_MAD {record.tm_mad}, unlike system datastore {datastore.oid}"
        )
    return ""
