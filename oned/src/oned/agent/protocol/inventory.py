"""The NUMA nodes and PCI devices in a host's report."""

from __future__ import annotations

from typing import TypedDict

DEVICES_MAX = 1024


class Node(TypedDict):
    """A NUMA node.

    Attributes:
        cores: the online CPUs of each core.
        memory_kb: including the huge pages.
        pages: the number of huge pages by their size in KB, as pairs.
        distances: to each node, in the order of their IDs.
    """

    id: int
    cores: list[list[int]]
    memory_kb: int
    pages: list[tuple[int, int]]
    distances: list[int]


class Device(TypedDict):
    """A PCI function. Unknown values are empty.

    Attributes:
        address: such as ``0000:81:00.1``.
        ids: vendor, device and class, each as four hex digits.
        names: of the same three.
        group: its IOMMU group.
        sriov: ``pf``, ``vf`` or ``no``.
    """

    address: str
    ids: tuple[str, str, str]
    names: tuple[str, str, str]
    node: str
    group: str
    sriov: str


class Inventory(TypedDict):
    nodes: list[Node]
    devices: list[Device]
