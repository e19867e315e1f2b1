"""Decides which VMs start on another host after their own has failed and been fenced.

A VM's HA_POLICY overrides its cluster's, which overrides the zone's.
"""

from oned.config.kinds import HA_POLICY
from oned.model import takeover
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences
from oned.resources.hosts.fences import Phase
from oned.resources.hosts.model import Host
from oned.resources.vms.lifecycle import Role, Run, store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.power import UP
from oned.resources.vms.storage import blocklist, volumes
from oned.resources.vms.storage.disks import is_cdrom
from oned.template.types import BOOLEAN

NONE, RESTART, RECREATE = HA_POLICY.words


def of_cluster(call: Call, cluster_id: int) -> str:
    """Return a cluster's HA_POLICY, or the zone's if it has none."""
    text = call.view(Cluster, cluster_id).template.get("HA_POLICY")
    return HA_POLICY.read(text, call.config.ha.policy)


def own(vm: Vm) -> str:
    """Return the VM's own HA_POLICY, or "" if it inherits one."""
    return HA_POLICY.read(vm.template.get("HA_POLICY"), "")


def of(call: Call, vm: Vm) -> str:
    """Return the HA_POLICY that applies to a deployed VM: ``NONE``, ``RESTART`` or ``RECREATE``."""
    return own(vm) or of_cluster(call, vm.current_history.cid)


def allows_blocklist(call: Call, cluster_id: int) -> bool:
    """Return True if the cluster's setting, or else the zone's, allows fencing by blocklist.

    A VM cannot allow it by itself, because it cuts off all the VMs of a host.
    """
    text = call.view(Cluster, cluster_id).template.get("HA_BLOCKLIST")
    return BOOLEAN.read(text, call.config.ha.blocklist)


def accepts_blocklist(call: Call, vm: Vm) -> bool:
    """Return True if a blocklist stops all the VM's writes, and its HA_BLOCKLIST is not NO."""
    is_allowed = BOOLEAN.read(vm.template.get("HA_BLOCKLIST"), True)
    return is_allowed and blocklist.covers(call, vm) and not firmware.state_files(vm)


def is_fenced(call: Call, vm: Vm, host_id: int) -> bool:
    """Return True if a host is fully fenced, or is on blocklists that suffice for this VM."""
    fence = fences.load(call.reader, host_id)
    if fence is None or fence.phase is not Phase.BLOCKLISTED:
        return fence is not None and fence.phase is Phase.FENCED
    if not (vm.lifecycle_state.is_on_host and accepts_blocklist(call, vm)):
        return False
    return all(cluster in fence.clusters for cluster in blocklist.clusters(call, vm))


def obstacle(run: Run) -> str:
    """Return why no other host can take over the VM's files, or "" if one can."""
    home = run.placement(Role.HOME)
    if run.vm.read_only:
        return "It was imported read-only"
    if not volumes.is_on_shared_storage(run.call, run.vm):
        files = "disks" if run.vm.spec.vectors("DISK") else "files"
        return f"Its {files} are on host {home.hostname}"
    if not run.call.view(Datastore, home.ds_id).backend.shares_directories:
        if (run.state if run.open is None else run.began_in) is State.SUSPENDED:
            return f"Its saved memory is on host {home.hostname}"
        if firmware.state_files(run.vm):
            return f"Its UEFI variables or its TPM are on host {home.hostname}"
    return ""


def could_leave(vm: Vm, datastore: Datastore) -> bool:
    """Return True if a VM that is deployed on this system datastore will have no ``obstacle``."""
    if datastore.backend.shares_directories:
        return True
    disks = vm.spec.vectors("DISK")
    local = [disk for disk in disks if volumes.is_on_host(disk, datastore)]
    return len(local) < len(disks) and all(map(is_cdrom, local)) and not firmware.state_files(vm)


def wants_restart(call: Call, vm: Vm, cluster_id: int) -> bool:
    """Return True if the VM's HA_POLICY in this cluster is to restart with its data."""
    return (own(vm) or of_cluster(call, cluster_id)) == RESTART


def is_preferred(call: Call, vm: Vm, host: Host, datastore: Datastore) -> bool:
    """Return True if the VM should restart, and this datastore can take it and allows that."""
    return (
        wants_restart(call, vm, host.cluster_id)
        and datastore.is_enabled
        and could_leave(vm, datastore)
        and not volumes.refusal(vm, datastore)
    )


def is_active(run: Run) -> bool:
    """Return True if the VM is on a host, and is RUNNING or UNKNOWN or waits for an order there."""
    is_up_or_busy = run.state in UP if is_idle(run) else run.awaited is not None
    return is_up_or_busy and run.state.is_on_host


def needs_host(run: Run) -> bool:
    """Return True if the VM should be given a new host when its own is fenced.

    It must be active (see ``is_active``), and its HA_POLICY must not be NONE.
    """
    return is_active(run) and of(run.call, run.vm) != NONE


def may_recreate(run: Run) -> bool:
    """Return True if the VM's policy, operation and disks allow recreating it from its images.

    A persistent disk forbids that, because it would lose its writes.
    """
    disks = run.vm.spec.vectors("DISK")
    return (
        of(run.call, run.vm) == RECREATE
        and not run.vm.read_only
        and (is_idle(run) or run.current.kind in ("deploy", "restart"))
        and all(
            volumes.is_in_directory(it) and not volumes.save_target(run.call, it) for it in disks
        )
    )


def would_move(call: Call, vm: Vm, host: Host) -> bool:
    """Whether fencing a host would let this VM continue elsewhere."""
    run = store.load(Draft(call), vm)
    is_there = any(placement.host_id == host.oid for placement in run.active)
    return is_there and needs_host(run) and (not obstacle(run) or may_recreate(run))


def check_no_takeover(call: Call) -> None:
    """Raise ``Failure`` if a host reports that another zone has taken over, and may run the VMs.

    The error's text is shown to the VM's owner.
    """
    if takeover.is_reported(call.reader):
        raise action_error("a host says that another zone has taken over")
