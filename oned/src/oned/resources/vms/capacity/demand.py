"""The capacity that a VM needs, and its quota usage in each state."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from math import ceil
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft
from oned.model.common.usage import Usage, charge, refund
from oned.model.tables.levels import Level
from oned.resources.hosts.model import Capacity
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.model import Vm, cached_by_spec
from oned.resources.vms.storage import stored_files, volumes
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
    datastore: int | None


@cached_by_spec
def capacity(vm: Vm) -> Capacity:
    """Return the CPU, memory and disk space that a VM needs on a host that stores all its files."""
    disk_mb = sum(map(total_mb, volumes.files(vm.spec.vectors("DISK"))))
    return Capacity(_hundredths(vm.spec), int(vm.spec.get("MEMORY")) * 1024, disk_mb)


def _hundredths(spec: Template) -> int:
    """Return the CPU attribute in hundredths of a CPU, rounded up."""
    return ceil(Decimal(spec.get("CPU")) * 100)


def usage(call: Call, vm: Vm) -> Usage:
    """Return the amounts that a VM counts for in the quotas of its user and its group."""
    standing = _standing(vm)
    return _in_force(call, vm, _usage(standing, vm.spec), standing)


def system_size(spec: Template) -> int:
    """Return the MB that a VM's disks and system snapshots count for in its system datastore."""
    snapshots = sum(int(snapshot["SYSTEM_DISK_SIZE"]) for snapshot in spec.vectors("SNAPSHOT"))
    return volumes.system_mb(spec.vectors("DISK")) + snapshots


def in_datastore(spec: Template, datastore: int | None) -> Usage:
    """Return a VM's usage in the quotas of a system datastore; none for None."""
    if datastore is None or not (size := system_size(spec)):
        return {}
    return {_size_of(datastore): size}


def _size_of(datastore: int) -> tuple[str, str, str]:
    return "DATASTORE", str(datastore), "SIZE"


def _in_force(call: Call, vm: Vm, amounts: Usage, *standings: _Standing) -> Usage:
    """Return ``amounts``, but without the system datastores if the VM is not yet counted there."""
    keys = {_size_of(it.datastore) for it in standings if it.datastore is not None}
    if not any(map(amounts.get, keys)) or counts_in_datastore(call, vm):
        return amounts
    return {key: amount for key, amount in amounts.items() if key not in keys}


def counts_in_datastore(call: Call, vm: Vm) -> bool:
    """Return True if the VM counts for the quotas of its system datastore."""
    return _IN_DATASTORES.has_visited(call, vm.oid)


def _count_in_datastore(draft: Draft, oid: int) -> None:
    """Add a VM of a lower zone level to the quotas of its system datastore."""
    vm = Vm.load(draft.call.reader, oid)
    if vm and (standing := _standing(vm)).exists:
        charge(draft, vm.uid, vm.gid, in_datastore(vm.spec, standing.datastore), check=False)


_IN_DATASTORES = DataMigration(
    "system-datastore-quotas", Vm.KIND.rows, _count_in_datastore, Level.SAFE_DEFAULTS
)


def _standing(vm: Vm) -> _Standing:
    """Return the parts of a VM's state that decide its quota usage.

    They are whether it exists (has not ended), whether it counts as running, and the keys of the
    quotas that apply: "" for the zone-wide one, and its cluster's ID while it is on a host. The
    system datastore counts for as long as the VM has disks, also while it is undeployed.
    """
    state = vm.lifecycle_state
    clusters = ("", str(vm.current_history.cid)) if state.is_on_host else ("",)
    has_disks = state.is_on_host or stored_files.is_stored(vm)
    datastore = vm.current_history.ds_id if has_disks else None
    return _Standing(state.exists, state.counts_as_running, clusters, datastore)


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
    amounts["SYSTEM_DISK_SIZE"] = system_size(spec)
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
    references.update(in_datastore(spec, standing.datastore))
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
    now = _standing(vm)
    after = _usage(now, vm.spec)
    difference = {key: after.get(key, 0) - before.get(key, 0) for key in {**before, **after}}
    changed = {key: amount for key, amount in difference.items() if amount}
    charge(draft, vm.uid, vm.gid, _in_force(draft.call, vm, changed, standing, now), check=check)


def check_running_quota(draft: Draft, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's user or group exceeds a RUNNING_* quota that the VM counts for.

    The VM's usage must already have been charged. A successful check changes no usage.
    """
    amounts = _usage(_standing(vm), vm.spec)
    taken = {key: amount for key, amount in amounts.items() if key[2].startswith("RUNNING_")}
    refund(draft, vm.uid, vm.gid, taken)
    charge(draft, vm.uid, vm.gid, taken)


@contextmanager
def counted_at(
    draft: Draft, vm: Vm, cluster: int, datastore: int, *, check: bool
) -> Iterator[None]:
    """Within the block, count a VM in another cluster and system datastore.

    With ``check``, raise ``Failure`` if that exceeds a quota of its user or group.
    """
    record = vm.current_history
    current = record.cid, record.ds_id
    with recounted(draft, vm, check=check):
        record.cid, record.ds_id = cluster, datastore
    yield
    with recounted(draft, vm, check=False):
        record.cid, record.ds_id = current


def check_move(draft: Draft, vm: Vm, cluster: int, datastore: int) -> None:
    """Raise ``Failure`` if the VM would exceed a quota in this cluster or system datastore."""
    with counted_at(draft, vm, cluster, datastore, check=True):
        pass
