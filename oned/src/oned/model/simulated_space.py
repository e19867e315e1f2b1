"""The size of simulated storage: the disks of dummy hosts, and dummy datastores.

It stores no data, so it never fills up: its used space is shown, but no capacity check counts it.
"""

from oned.agent.protocol import Space

SIZE_MB = 1024 * 1024
"""The size of empty storage, and the space that capacity checks always find free."""


def holding(used_mb: int) -> Space:
    """Return the space of storage that holds ``used_mb``. It grows to stay at least half free."""
    total_mb = max(SIZE_MB, 2 * used_mb)
    return Space(total_mb=total_mb, used_mb=used_mb, free_mb=total_mb - used_mb)
