"""The usage counters in a host's report."""

from __future__ import annotations

from typing import TypedDict


class DomainUsage(TypedDict):
    """Counters since a domain started on this host, summed over its present NICs and disks.

    Attributes:
        memory_kb: the resident memory of its QEMU process.
        received: in bytes, like ``sent``.
        disks: the MB that each disk occupies, by its DISK_ID.
    """

    cpu_ms: int
    memory_kb: int
    received: int
    sent: int
    read_bytes: int
    reads: int
    written_bytes: int
    writes: int
    disks: dict[str, int]


class NodeUsage(TypedDict):
    """The memory of a NUMA node.

    Attributes:
        free_pages: the number of free huge pages by their size in KB, as pairs.
    """

    id: int
    free_kb: int
    used_kb: int
    free_pages: list[tuple[int, int]]


class _OptionalUsage(TypedDict, total=False):
    nodes: list[NodeUsage]


class Usage(_OptionalUsage):
    """The traffic of a host's interfaces in bytes, and its running domains by name.

    Attributes:
        clock_ms: the host's monotonic clock when the domains were measured.
        age_seconds: how long ago that was.
    """

    received: int
    sent: int
    clock_ms: int
    age_seconds: int
    domains: dict[str, DomainUsage]
