"""How large a VM is, by its template."""

from math import ceil

from oned.agent.protocol import disk_types
from oned.fsck.objects import Items, Object


def cpu(vm: Object) -> int:
    """Return the VM's CPU in hundredths of a core, rounded up."""
    return ceil(vm.first("TEMPLATE").decimal("CPU") * 100)


def memory_mb(vm: Object) -> int:
    return vm.first("TEMPLATE").number("MEMORY")


def disk_mb(disk: Items) -> int:
    """Return a disk's size, including its snapshots."""
    return disk.number("SIZE") + disk.number("DISK_SNAPSHOT_TOTAL_SIZE", 0)


def disk_type(disk: Items) -> disk_types.DiskType:
    """Return the ``DiskType`` for a disk's DISK_TYPE and TM_MAD, which says how it is stored.

    fsck shares only this lookup with the code that it checks. It does all counting itself.
    """
    return disk_types.named(disk.text("DISK_TYPE")).with_driver(disk.text("TM_MAD"))
