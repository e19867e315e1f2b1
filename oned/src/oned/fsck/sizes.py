"""How large a VM is, by its template."""

from __future__ import annotations

from math import ceil

from oned.fsck.objects import Items, Object


def cpu(vm: Object) -> int:
    """In hundredths of a core, rounded up."""
    return ceil(vm.first("TEMPLATE").decimal("CPU") * 100)


def memory_mb(vm: Object) -> int:
    return vm.first("TEMPLATE").number("MEMORY")


def disk_mb(disk: Items) -> int:
    """With its snapshots."""
    return disk.number("SIZE") + disk.number("DISK_SNAPSHOT_TOTAL_SIZE", 0)


def is_in_ceph(disk: Items) -> bool:
    return disk.text("DISK_TYPE") == "RBD"
