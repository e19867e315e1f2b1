"""Refuses migrations that cannot succeed."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, not_supported
from oned.model.tables.orders import DUMMY
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.vms import software
from oned.resources.vms.capacity import demand
from oned.resources.vms.definition import spec
from oned.resources.vms.lifecycle import deployment
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Role
from oned.resources.vms.machine import architectures
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration.tables import ROUTES
from oned.resources.vms.storage import moves, stored_files, volumes


def check_target(
    call: Call,
    vm: Vm,
    host: Host,
    datastore: Datastore,
    *,
    keeps_memory: bool = False,
    any_cpu: bool = False,
) -> None:
    """Raise ``Failure`` unless the host and system datastore are a valid new place for the VM.

    Capacity is not checked. ``keeps_memory`` says that the guest moves without a reboot, and
    ``any_cpu`` that it may do so to another CPU.
    """
    record = vm.current_history
    if host.state == OFFLINE:
        raise action_error("Host is offline, cannot use it to deploy VM", attribute="HOST_ID")
    if host.target is None:
        raise not_supported(f"VM_MAD {host.vm_mad}", attribute="HOST_ID")
    if (host.oid, datastore.oid) == (record.hid, record.ds_id):
        raise action_error(
            f"VM is already running on host [{record.hid}] and datastore [{record.ds_id}]",
            attribute="HOST_ID",
        )
    if datastore.oid != record.ds_id and not datastore.is_enabled:
        raise action_error(f"Datastore [{datastore.oid}] is disabled", attribute="DATASTORE_ID")
    architectures.check(vm, host)
    if host.oid != record.hid:
        has_memory = keeps_memory or stored_files.may_have_checkpoint(vm)
        software.check(call, vm, host, keeps_memory=has_memory, any_cpu=any_cpu)
    clusters = spec.clusters(call, vm)
    if clusters is not None and host.cluster_id not in clusters:
        raise action_error(
            f"Cannot migrate VM [{vm.oid}] to host [{host.oid}]. Host is in cluster"
            f" [{host.cluster_id}], and VM requires to be placed on cluster [{_ids(clusters)}]",
            attribute="HOST_ID",
        )
    moves.check(call, vm, datastore)
    if host.cluster_id not in datastore.clusters:
        raise action_error(
            f"Cannot migrate VM [{vm.oid}] to host [{host.oid}] and system datastore"
            f" [{datastore.oid}]. Host is in cluster [{host.cluster_id}], and the datastore is in"
            f" cluster [{_ids(datastore.clusters)}]",
            attribute="HOST_ID",
        )


def check_hypervisor(vm: Vm, host: Host, *, keeps_memory: bool) -> None:
    """Raise ``Failure`` if the VM cannot change to the host's VM_MAD.

    A guest can change between KVM and emulation only when it boots. A dummy host has no disks.
    """
    old = vm.current_history.vm_mad
    new = host.vm_mad
    if old != new and (keeps_memory or DUMMY in (old, new)):
        hint = "" if DUMMY in (old, new) else ", unless the VM is powered off"
        raise action_error(
            f"Cannot migrate from VM_MAD {old} to VM_MAD {new}{hint}", attribute="HOST_ID"
        )


def check_capacity(vm: Vm, host: Host, datastore: Datastore) -> None:
    """Raise ``Failure`` if a new host lacks the CPU or memory, or a new datastore the space.

    The space of local storage is not checked.
    """
    if host.oid != vm.current_history.hid:
        deployment.check_capacity(vm, host)
    if datastore.oid != vm.current_history.ds_id and (
        lack := volumes.lack_of_space(vm.spec.vectors("DISK"), datastore)
    ):
        raise action_error(lack, attribute="DATASTORE_ID")


@contextmanager
def counting_arrivals(draft: Draft, vm: Vm, host: Host, datastore: Datastore) -> Iterator[None]:
    """Within the block, count the migrating VMs of ``vm``'s user or group at their targets.

    Does nothing if ``vm`` keeps its cluster and datastore.
    """
    record = vm.current_history
    stays = (host.cluster_id, datastore.oid) == (record.cid, record.ds_id)
    with ExitStack() as stack:
        for route in () if stays else draft.find(ROUTES):
            other = draft.call.load(Vm, route.vm)
            for target in PLACEMENTS.find(draft.call.reader, vm=route.vm):
                place = target.cluster_id, target.ds_id
                is_rival = other.uid == vm.uid or other.gid == vm.gid
                is_same = host.cluster_id == place[0] or datastore.oid == place[1]
                if target.role == Role.TARGET and is_rival and is_same:
                    stack.enter_context(demand.counted_at(draft, other, *place, check=False))
        yield


def _ids(ids: Iterable[int]) -> str:
    """Return the IDs sorted and joined by commas."""
    return ",".join(map(str, sorted(ids)))
