"""Reads NUMA nodes and PCI devices from sysfs. Entries may vanish while they are read."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from oned.agent.protocol.inventory import Device, Inventory, Node
from oned.agent.protocol.usage import NodeUsage

_DATABASES = ("usr/share/misc/pci.ids", "usr/share/hwdata/pci.ids")
_BRIDGES = ("0600", "0601", "0604")
_NAME_MAX = 80


def read_inventory(root: Path = Path("/")) -> Inventory:
    """Return the host's NUMA nodes, and its PCI devices except bridges."""
    inventory = Inventory(nodes=[], devices=[])
    for directory in root.glob("sys/devices/system/node/node[0-9]*"):
        with suppress(OSError, ValueError):
            inventory["nodes"].append(_node(directory, root / "sys/devices/system/cpu"))
    inventory["nodes"].sort(key=lambda node: node["id"])
    for directory in sorted(root.glob("sys/bus/pci/devices/*")):
        with suppress(OSError):
            if (device := _device(directory, root))["ids"][2] not in _BRIDGES:
                inventory["devices"].append(device)
    return inventory


def read_node_usage(root: Path = Path("/")) -> list[NodeUsage]:
    """Return the free and used memory, and the free huge pages, of each NUMA node."""
    nodes = []
    for directory in root.glob("sys/devices/system/node/node[0-9]*"):
        with suppress(OSError, ValueError):
            total_kb, free_kb = _memory_kb(directory, "MemTotal"), _memory_kb(directory, "MemFree")
            nodes.append(
                NodeUsage(
                    id=int(directory.name.removeprefix("node")),
                    free_kb=free_kb,
                    used_kb=total_kb - free_kb,
                    free_pages=_pages(directory, "free_hugepages"),
                )
            )
    return sorted(nodes, key=lambda node: node["id"])


def _memory_kb(node: Path, name: str) -> int:
    """Return a field of a NUMA node's meminfo, such as MemFree, or 0 if it is missing."""
    match = re.search(rf"{name}:\s*([0-9]+)", (node / "meminfo").read_text())
    return int(match[1]) if match else 0


def _pages(node: Path, counter: str) -> list[tuple[int, int]]:
    """Return (page size in kB, value of ``counter``) for each size of huge pages on a node."""
    return sorted(
        (int(re.sub(r"\D", "", pool.name)), int((pool / counter).read_text()))
        for pool in node.glob("hugepages/hugepages-*kB")
    )


def _node(directory: Path, cpus: Path) -> Node:
    """Read a NUMA node's online cores, memory, huge pages and distances."""
    online = _cpu_list(directory / "cpulist") & _cpu_list(cpus / "online")
    # core_id is not unique within a node that has several sockets or dies.
    cores = {_cpu_list(cpus / f"cpu{cpu}/topology/thread_siblings_list") & online for cpu in online}
    return Node(
        id=int(directory.name.removeprefix("node")),
        cores=sorted(sorted(core) for core in cores),
        memory_kb=_memory_kb(directory, "MemTotal"),
        pages=_pages(directory, "nr_hugepages"),
        distances=[int(distance) for distance in _optional(directory / "distance").split()],
    )


def _cpu_list(path: Path) -> frozenset[int]:
    """Return the CPU numbers in a file with a list such as ``0-3,8``."""
    ranges = re.findall(r"([0-9]+)(?:-([0-9]+))?", path.read_text())
    return frozenset(cpu for low, high in ranges for cpu in range(int(low), int(high or low) + 1))


def _device(directory: Path, root: Path) -> Device:
    """Read a PCI device's IDs, names, NUMA node, IOMMU group and SR-IOV role."""
    vendor, device, kind = (
        (directory / file).read_text()[2:6] for file in ("vendor", "device", "class")
    )
    node = _optional(directory / "numa_node")
    group = directory / "iommu_group"
    has_functions = _optional(directory / "sriov_totalvfs") not in ("", "0")
    return Device(
        address=directory.name,
        ids=(vendor, device, kind),
        names=(*_names(root, vendor, device), _names(root, f"C {kind[:2]}", kind[2:])[1]),
        node=node if node.isdigit() else "",
        group=group.readlink().name if group.is_symlink() else "",
        sriov="vf" if (directory / "physfn").is_symlink() else "pf" if has_functions else "no",
    )


@lru_cache(maxsize=1024)
def _names(root: Path, outer: str, inner: str) -> tuple[str, str]:
    """Return the names that pci.ids gives to the ID ``outer``, and to the ID ``inner`` listed under
    it.

    They are a vendor and its device, or a class and its subclass. An unknown ID gives "".
    """
    database = next(filter(None, (_optional(root / path) for path in _DATABASES)), "")
    block = re.search(rf"\n{re.escape(outer)}  (.*)((?:\n[\t#].*)*)", f"\n{database}")
    if block is None:
        return "", ""
    entry = re.search(rf"\n\t{re.escape(inner)}  (.*)", block[2])
    return block[1][:_NAME_MAX], entry[1][:_NAME_MAX] if entry else ""


def _optional(path: Path) -> str:
    """Return a file's stripped text, or "" if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace").strip()
    except OSError:
        return ""
