"""The capacity that a VM needs, and its quota usage in each state."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from math import ceil
from typing import NamedTuple

from oned.model.calls.draft import Draft
from oned.model.common.usage import Usage, charge, refund
from oned.resources.hosts.model import Capacity
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.model import Vm, cached_by_spec
from oned.resources.vms.storage import volumes
from oned.resources.vms.storage.disks import total_mb
from oned.template import Template

_REFERENCES = (
    ("DISK", "IMAGE", "RVMS"),
    ("NIC", "NETWORK", "LEASES"),
    ("NIC_ALIAS", "NETWORK", "LEASES"),
    ("PCI", "NETWORK", "LEASES"),
)


class _Standing(NamedTuple):
    """All that a VM's usage depends on, besides its ``spec``."""

    exists: bool
    is_running: bool
    clusters: tuple[str, ...]


@cached_by_spec
def capacity(vm: Vm) -> Capacity:
    """Return the CPU, memory and disk space that a VM needs on a host that stores all its files."""
    disk_mb = sum(map(total_mb, volumes.files(vm.spec.vectors("DISK"))))
    return Capacity(_hundredths(vm.spec), int(vm.spec.get("MEMORY")) * 1024, disk_mb)


def _hundredths(spec: Template) -> int:
    """Return the CPU attribute in hundredths of a CPU, rounded up."""
    return ceil(Decimal(spec.get("CPU")) * 100)


def usage(vm: Vm) -> Usage:
    """Return the amounts that a VM counts for in the quotas of its user and its group."""
    return _usage(_standing(vm), vm.spec)


def _standing(vm: Vm) -> _Standing:
    """Return the parts of a VM's state that decide its quota usage.

    They are whether it exists (has not ended), whether it counts as running, and the keys of the
    quotas that apply: "" for the zone-wide one, and its cluster's ID while it is on a host.
    """
    state = vm.lifecycle_state
    clusters = ("", str(vm.current_history.cid)) if state.is_on_host else ("",)
    return _Standing(state.exists, state.counts_as_running, clusters)


def _usage(standing: _Standing, spec: Template) -> Usage:
    """Return the quota usage of a VM with this state and TEMPLATE; empty if it has ended."""
    if not standing.exists:
        return {}
    disks = spec.vectors("DISK")
    amounts: dict[str, Decimal | int] = {
        "VMS": 1,
        "CPU": Decimal(_hundredths(spec)) / 100,
        "MEMORY": int(spec.get("MEMORY")),
    }
    if devices := spec.vectors("PCI"):
        amounts.update(
            Counter("PCI_NIC" if pci.is_nic(device) else "PCI_DEV" for device in devices)
        )
    if standing.is_running:
        amounts |= {f"RUNNING_{name}": amount for name, amount in amounts.items()}
    amounts["SYSTEM_DISK_SIZE"] = volumes.system_mb(disks) + sum(
        int(snapshot["SYSTEM_DISK_SIZE"]) for snapshot in spec.vectors("SNAPSHOT")
    )
    references = Counter(
        (section, vector[f"{section}_ID"], metric)
        for device, section, metric in _REFERENCES
        for vector in spec.vectors(device)
        if f"{section}_ID" in vector and interfaces.is_counted(vector)
    )
    for disk in filter(volumes.is_cloned_beside_image, disks):
        references["DATASTORE", disk["DATASTORE_ID"], "SIZE"] += total_mb(disk)
    vm_usage = {
        ("VM", key, name): amount for key in standing.clusters for name, amount in amounts.items()
    }
    return {**vm_usage, **references}


@contextmanager
def recounted(draft: Draft, vm: Vm, *, check: bool) -> Iterator[None]:
    """Charge or refund the change in the VM's quota usage when the ``with`` block ends.

    With ``check``, raise ``Failure`` if the change exceeds a quota.
    """
    standing = _standing(vm)
    spec = vm.spec.copy()
    yield
    if _standing(vm) == standing and vm.spec.to_xml() == spec.to_xml():
        return  # as after most steps of an operation
    before = _usage(standing, spec)
    after = usage(vm)
    difference = {key: after.get(key, 0) - before.get(key, 0) for key in {**before, **after}}
    charge(
        draft,
        vm.uid,
        vm.gid,
        {key: amount for key, amount in difference.items() if amount},
        check=check,
    )


def check_running_quota(draft: Draft, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's user or group exceeds a RUNNING_* quota that the VM counts for.

    The VM's usage must already have been charged. A successful check changes no usage.
    """
    taken = {key: amount for key, amount in usage(vm).items() if key[2].startswith("RUNNING_")}
    refund(draft, vm.uid, vm.gid, taken)
    charge(draft, vm.uid, vm.gid, taken)


def check_cluster_quota(draft: Draft, vm: Vm, cluster_id: int) -> None:
    """Raise ``Failure`` if moving the VM to ``cluster_id`` would exceed a quota of its user or
    group.
    """
    record = vm.current_history
    current_cluster = vm.current_history.cid
    with recounted(draft, vm, check=True):
        record.cid = cluster_id
    with recounted(draft, vm, check=False):
        record.cid = current_cluster
