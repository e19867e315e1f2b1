"""The capacity that a VM needs, and its quota usage in each state."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from math import ceil

from oned.model.calls.draft import Draft
from oned.model.common.usage import Usage, charge, refund
from oned.resources.hosts.model import Capacity
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import volumes
from oned.resources.vms.storage.disks import total_mb

_REFERENCES = (
    ("DISK", "IMAGE", "RVMS"),
    ("NIC", "NETWORK", "LEASES"),
    ("NIC_ALIAS", "NETWORK", "LEASES"),
    ("PCI", "NETWORK", "LEASES"),
)


def capacity(vm: Vm) -> Capacity:
    """Return its needs on a host that stores all of its files."""
    return Capacity(
        cpu=ceil(Decimal(vm.spec.get("CPU")) * 100),
        memory_kb=int(vm.spec.get("MEMORY")) * 1024,
        disk_mb=sum(total_mb(disk) for disk in volumes.files(vm.spec.vectors("DISK"))),
    )


def usage(vm: Vm) -> Usage:
    """What it counts for in the quotas of its user and its group."""
    if not vm.lifecycle_state.exists:
        return {}
    needs = capacity(vm)
    amounts: dict[str, Decimal | int] = {
        "VMS": 1,
        "CPU": Decimal(needs.cpu) / 100,
        "MEMORY": needs.memory_kb // 1024,
    }
    if devices := vm.spec.vectors("PCI"):
        amounts.update(Counter("PCI_NIC" if pci.is_nic(it) else "PCI_DEV" for it in devices))
    if vm.lifecycle_state.counts_as_running:
        amounts |= {f"RUNNING_{name}": amount for name, amount in amounts.items()}
    amounts["SYSTEM_DISK_SIZE"] = volumes.system_mb(vm.spec.vectors("DISK")) + sum(
        int(snapshot["SYSTEM_DISK_SIZE"]) for snapshot in vm.spec.vectors("SNAPSHOT")
    )
    clusters = ("", str(vm.current_history.cid)) if vm.lifecycle_state.is_on_host else ("",)
    references = Counter(
        (section, vector[f"{section}_ID"], metric)
        for device, section, metric in _REFERENCES
        for vector in vm.spec.vectors(device)
        if f"{section}_ID" in vector and interfaces.is_counted(vector)
    )
    for disk in filter(volumes.is_cloned_beside_image, vm.spec.vectors("DISK")):
        references["DATASTORE", disk["DATASTORE_ID"], "SIZE"] += total_mb(disk)
    own = {("VM", key, name): amount for key in clusters for name, amount in amounts.items()}
    return {**own, **references}


@contextmanager
def recounted(draft: Draft, vm: Vm, *, check: bool) -> Iterator[None]:
    """Charge or refund the difference that changes of the VM inside this block make."""
    before = usage(vm)
    yield
    after = usage(vm)
    difference = {key: after.get(key, 0) - before.get(key, 0) for key in {**before, **after}}
    charge(draft, vm.uid, vm.gid, {key: it for key, it in difference.items() if it}, check=check)


def check_running_quota(draft: Draft, vm: Vm) -> None:
    """Refuse if the RUNNING_* quotas that the VM has taken exceed a limit."""
    taken = {key: amount for key, amount in usage(vm).items() if key[2].startswith("RUNNING_")}
    refund(draft, vm.uid, vm.gid, taken)
    charge(draft, vm.uid, vm.gid, taken)


def check_cluster_quota(draft: Draft, vm: Vm, cluster_id: int) -> None:
    """Refuse if the VM does not fit into its owners' quotas for another cluster."""
    record, own = vm.current_history, vm.current_history.cid
    with recounted(draft, vm, check=True):
        record.cid = cluster_id
    with recounted(draft, vm, check=False):
        record.cid = own
