"""Chooses a VM's PCI devices, NUMA nodes and CPUs from a host's free ones.

A selector describes the PCI devices that a VM accepts.
"""

from collections.abc import Collection, Mapping, Sequence

from oned.agent.protocol.inventory import Device, Node
from oned.resources.hosts.inventory import Cell, Occupancy
from oned.resources.vms.capacity.dedicated.numa import CellSize, Topology
from oned.resources.vms.capacity.dedicated.pci import Selector

_NEW = -1
"""Stands for the VM that is being fitted."""


class NoFit(Exception):
    """The VM does not fit on the host. The message names the missing resource."""


def choose_devices(
    host: Occupancy, wanted: Mapping[int, Selector], held: Mapping[int, Device], node: int
) -> dict[int, Device]:
    """Return a distinct host device for each selector, by PCI_ID, or raise ``NoFit``.

    Devices that the VM already has (``held``) are kept. New ones are preferably on ``node``.
    """
    kept = {number: device for number, device in held.items() if number in wanted}
    taken = {device["address"] for device in kept.values()}
    free = sorted(
        host.free_devices(), key=lambda device: (device["node"] != str(node), device["address"])
    )
    options = {
        number: [
            device["address"]
            for device in free
            if selector.matches(device) and device["address"] not in taken
        ]
        for number, selector in wanted.items()
        if number not in kept
    }
    owners: dict[str, int] = {}

    def assign(number: int, visited: set[str]) -> bool:
        """Find a free device for the selector with PCI_ID ``number``, and return True on success.

        The choice is recorded in ``owners``, which maps device addresses to PCI_IDs. This is
        bipartite matching: other selectors are moved to their alternatives if necessary.
        ``visited`` collects the addresses that were tried.
        """
        for address in sorted(options[number], key=owners.__contains__):
            if address not in visited:
                visited.add(address)
                if address not in owners or assign(owners[address], visited):
                    owners[address] = number
                    return True
        return False

    for number in options:
        if not assign(number, set()):
            raise NoFit(
                f"Unavailable PCI devices (PCI {number}: {_shortage(host, wanted[number])})"
            )
    return kept | {number: host.devices[address] for address, number in owners.items()}


def _shortage(host: Occupancy, selector: Selector) -> str:
    """Return the reason why the host has no free device for a selector, for an error message."""
    if not (matching := list(filter(selector.matches, host.devices.values()))):
        return "no match among those that PCI_FILTER and PCI_SHORT_ADDRESS allow"
    if not any(device["group"] for device in matching):
        return "the IOMMU is off"
    return "all matches or their IOMMU groups are in use"


def choose_cells(host: Occupancy, wanted: Topology, near: Collection[str]) -> tuple[Cell, ...]:
    """Choose a node and CPUs for each cell, mark them as used in ``host``, and return the cells.

    The largest cells go first. Each prefers a node without other cells of the VM, then a node in
    ``near``, which has the VM's devices, and then the emptiest. Raises ``NoFit`` if one does not
    fit.
    """
    chosen: dict[int, Cell] = {}
    for number, size in sorted(enumerate(wanted.cells), key=lambda pair: pair[1], reverse=True):
        used = [cell.node for cell in chosen.values()]
        chosen[number] = min(
            _candidates(host, wanted, size),
            key=lambda candidate: (
                used.count(candidate.node),
                str(candidate.node) not in near,
                -host.free_kb(host.nodes[candidate.node], wanted.page_kb),
            ),
        )
        host.add(_NEW, chosen[number], wanted.policy, wanted.page_kb)
    return tuple(chosen[number] for number in sorted(chosen))


def claim_cells(host: Occupancy, wanted: Topology, cells: Sequence[Cell]) -> None:
    """Mark exactly the memory and CPUs of ``cells`` as used in ``host``.

    Raises ``NoFit`` if they are not free. ``wanted`` gives the pinning policy and the page size.
    """
    for cell in cells:
        node = host.nodes.get(cell.node)
        if (
            node is None
            or host.free_kb(node, wanted.page_kb) < cell.memory_kb
            or set(cell.cpus).difference(*_usable(host, node, wanted.policy))
        ):
            raise _no_fit("unless the VM is powered off, it needs the same nodes and CPUs free")
        host.add(_NEW, cell, wanted.policy, wanted.page_kb)


def _candidates(host: Occupancy, wanted: Topology, size: CellSize) -> list[Cell]:
    """Return a possible cell on each node that has room for ``size``, or raise ``NoFit``."""
    nodes = [node for oid, node in host.nodes.items() if wanted.affinity in (-1, oid)]
    if not nodes:
        raise _no_fit(f"no node {wanted.affinity}" if host.nodes else "no nodes are reported")
    nodes = [node for node in nodes if host.free_kb(node, wanted.page_kb) >= size.memory_kb]
    if not nodes:
        kind = f"huge pages of {wanted.page_kb // 1024} MB" if wanted.page_kb else "memory"
        raise _no_fit(f"not enough free {kind} in one node")
    cells = [
        Cell(node["id"], tuple(cpus), size.memory_kb)
        for node in nodes
        if (cpus := _choose_cpus(host, node, wanted, size.cpus))
    ]
    if not cells:
        kind = "CPUs" if wanted.threads == 1 else f"cores with {wanted.threads} threads"
        raise _no_fit(f"not enough free {'cores' if wanted.policy == 'CORE' else kind} in one node")
    return cells


def _choose_cpus(host: Occupancy, node: Node, wanted: Topology, count: int) -> list[int]:
    """Return a node's CPUs for ``count`` vCPUs, in vCPU order, or [] if too few are free.

    Without pinning, return all usable CPUs of the node.
    """
    cores = _usable(host, node, wanted.policy)
    if wanted.policy == "NONE":
        return sorted(cpu for core in cores for cpu in core)
    # A guest's sibling threads are siblings on the host. Partly used cores are filled first.
    width = 1 if wanted.policy == "CORE" else wanted.threads
    groups = [
        core[start : start + width]
        for core in sorted(cores, key=len)
        for start in range(0, len(core) - width + 1, width)
    ]
    groups.sort(key=lambda group: sum(len(host.pinned[cpu]) for cpu in group))
    cpus = [cpu for group in groups for cpu in group]
    return cpus[:count] if len(cpus) >= count else []


def _usable(host: Occupancy, node: Node, policy: str) -> list[list[int]]:
    """Return, for each core of a node, the CPUs that a VM with this PIN_POLICY may take."""
    cores = node["cores"]
    is_isolated = host.settings.is_isolated
    if policy == "NONE":
        return [[cpu for cpu in core if not is_isolated(cpu)] for core in cores]
    if policy == "CORE":
        return [
            core[:1]
            for core in cores
            if not any(host.pinned[cpu] or is_isolated(cpu) for cpu in core)
        ]
    return [
        [cpu for cpu in core if host.vacancies(core, cpu) and _NEW not in host.pinned[cpu]]
        for core in cores
    ]


def _no_fit(reason: str) -> NoFit:
    """Return the exception that says why a VM's NUMA topology cannot be allocated."""
    return NoFit(f"Cannot allocate NUMA topology ({reason})")
