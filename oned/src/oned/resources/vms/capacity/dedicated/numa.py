"""Derives and updates a VM's NUMA_NODE attributes. Each is a cell: a NUMA node of the guest.

Their MEMORY is in MB in a template, and in KB in a VM.
"""

from collections.abc import Sequence
from typing import NamedTuple

from oned.model.calls.failures import action_error, internal_error
from oned.resources.hosts.inventory import Cell
from oned.resources.vms import attributes
from oned.resources.vms.attributes.dedicated import CELLS_MAX, PINNING
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector


class CellSize(NamedTuple):
    cpus: int
    memory_kb: int


class Topology(NamedTuple):
    """What a VM needs of a host's nodes. ``affinity`` is -1 for any node."""

    policy: str
    threads: int
    affinity: int
    page_kb: int
    cells: list[CellSize]


def is_bound(vm: Vm) -> bool:
    """Return True if the VM has NUMA_NODE attributes, so that it is bound to nodes of its host."""
    return "NUMA_NODE" in vm.spec


def is_pinned(vm: Vm) -> bool:
    """Return True if the VM's PIN_POLICY pins its vCPUs to CPUs of the host."""
    return hardware.section(vm, "TOPOLOGY").get("PIN_POLICY") in PINNING


def settings(vm: Vm) -> dict[str, str]:
    """Return the items of the VM's TOPOLOGY that are in effect.

    Returns {} for a legacy VM, whose guest has never had them.
    """
    return {} if hardware.is_legacy(vm) else hardware.effective(vm, "TOPOLOGY")


def topology(vm: Vm) -> Topology:
    """Return the VM's NUMA requirements, from its TOPOLOGY and NUMA_NODE attributes."""
    items = settings(vm)
    return Topology(
        items.get("PIN_POLICY", "NONE"),
        int(items.get("THREADS") or 1),
        int(items.get("NODE_AFFINITY") or -1),
        int(items.get("HUGEPAGE_SIZE") or 0) * 1024,
        [CellSize(int(it["TOTAL_CPUS"]), int(it["MEMORY"])) for it in vm.spec.vectors("NUMA_NODE")],
    )


def resolve(vm: Vm) -> None:
    """Add NUMA_NODE to a new VM's ``spec`` if it uses pinning, node affinity or huge pages.

    The nodes are moved from the user template, or derived from TOPOLOGY. For a pinned VM, also
    complete TOPOLOGY and set CPU to VCPU. Call this after ``hardware.resolve``. Raises ``Failure``
    for inconsistent settings.
    """
    nodes = attributes.take(vm, "NUMA_NODE")
    if nodes and not is_pinned(vm):
        raise internal_error("NUMA_NODE needs a TOPOLOGY with PIN_POLICY = THREAD, CORE or SHARED")
    if "TOPOLOGY" not in vm.spec:
        return
    wanted = topology(vm)
    vcpus = hardware.vcpus(vm)
    memory_mb = int(vm.spec.get("MEMORY"))
    sockets = 1
    if is_pinned(vm):
        if wanted.affinity >= 0:
            raise internal_error("NUMA node affinity cannot be set for pinned VMs")
        sockets = _complete_topology(vm, len(nodes) or 1)
    elif wanted.affinity < 0 and not wanted.page_kb:
        return
    for name, size in (("VCPU", vcpus), ("MEMORY", memory_mb)):
        if int(vm.spec.get(f"{name}_MAX") or 0) > size:
            raise internal_error(f"A VM that is bound to NUMA nodes cannot have {name}_MAX")
    _store(
        vm, _given_cells(nodes, vcpus, memory_mb) if nodes else _split(vcpus, memory_mb, sockets)
    )


def resize(vm: Vm) -> None:
    """Scale the NUMA_NODE attributes to the VM's new VCPU and MEMORY, keeping their proportions.

    A pinned VM's CPU is set to VCPU. Raises ``Failure`` if the new size cannot be divided that way.
    """
    cells = topology(vm).cells
    cpus = _scale("VCPU", [it.cpus for it in cells], hardware.vcpus(vm))
    memory = _scale("MEMORY", [it.memory_kb for it in cells], int(vm.spec.get("MEMORY")))
    _store(vm, [CellSize(count, mb * 1024) for count, mb in zip(cpus, memory, strict=True)])


def show(vm: Vm, booked: Sequence[Cell]) -> None:
    """Write the host node and CPUs of each reserved cell in ``booked`` into its NUMA_NODE.

    An empty ``booked`` removes those items, and leaves only each NUMA_NODE's size.
    """
    vectors = vm.spec.vectors("NUMA_NODE")
    vm.spec.remove("NUMA_NODE")
    for number, vector in enumerate(vectors):
        items = {key: vector[key] for key in ("TOTAL_CPUS", "MEMORY")}
        if booked:
            items["CPUS"] = ",".join(map(str, booked[number].cpus))
            items["NODE_ID"] = items["MEMORY_NODE_ID"] = str(booked[number].node)
        vm.spec.add("NUMA_NODE", Vector(items))


def _complete_topology(vm: Vm, default_sockets: int) -> int:
    """Fill in SOCKETS, CORES and THREADS of the VM's TOPOLOGY, and return the number of sockets.

    They are fixed now so that the guest sees the same CPU on every host. Raises ``Failure`` if they
    cannot match VCPU.
    """
    items = hardware.section(vm, "TOPOLOGY")
    vcpus = hardware.vcpus(vm)
    sockets, cores, threads = (int(items.get(key, 0)) for key in attributes.TOPOLOGY)
    sockets = sockets or (1 if vcpus % default_sockets else default_sockets)
    if cores and not threads:
        threads, rest = divmod(vcpus, sockets * cores)
        if rest:
            raise internal_error(
                "VCPU is not multiple of the total number of cores", attribute="VCPU"
            )
        if threads.bit_count() != 1:
            raise internal_error("Computed number of threads is not power of 2")
    if not cores and vcpus % sockets:
        raise internal_error("VCPU is not multiple of the number of NUMA nodes", attribute="VCPU")
    threads = threads or 1
    cores = cores or vcpus // sockets // threads
    if sockets * cores * threads != vcpus:
        raise internal_error(
            "Total threads per core and socket needs to match VCPU", attribute="VCPU"
        )
    for key, count in zip(attributes.TOPOLOGY, (sockets, cores, threads), strict=True):
        hardware.set_item(vm, "TOPOLOGY", key, str(count))
    return sockets


def _given_cells(nodes: list[dict[str, str]], vcpus: int, memory_mb: int) -> list[CellSize]:
    """Return the sizes of the user's NUMA nodes.

    Raise ``Failure`` unless they add up to the VM's.
    """
    if not all("TOTAL_CPUS" in node and "MEMORY" in node for node in nodes):
        raise internal_error("Each NUMA_NODE needs TOTAL_CPUS and MEMORY")
    cells = [CellSize(int(node["TOTAL_CPUS"]), int(node["MEMORY"]) * 1024) for node in nodes]
    if sum(cell.cpus for cell in cells) != vcpus:
        raise internal_error("Total CPUS of NUMA nodes is different from VM VCPU", attribute="VCPU")
    if sum(cell.memory_kb for cell in cells) != memory_mb * 1024:
        raise internal_error(
            "Total MEMORY of NUMA nodes is different from VM MEMORY", attribute="MEMORY"
        )
    return cells


def _split(vcpus: int, memory_mb: int, count: int) -> list[CellSize]:
    """Divide vCPUs and memory into ``count`` equal cells.

    Raises ``Failure`` if the cells are too many, or the memory does not divide evenly.
    """
    if count > CELLS_MAX:
        raise internal_error(f"A pinned VM has a NUMA node per socket, and at most {CELLS_MAX}")
    if memory_mb % count:
        raise internal_error(
            "MEMORY is not multiple of the number of NUMA nodes", attribute="MEMORY"
        )
    return [CellSize(vcpus // count, memory_mb // count * 1024)] * count


def _scale(name: str, parts: list[int], total: int) -> list[int]:
    """Return ``total`` divided into integers in the ratio of ``parts``.

    If that leaves a remainder, raise a ``Failure`` that names the attribute ``name``.
    """
    scaled = [part * total // sum(parts) for part in parts]
    if sum(scaled) != total:
        raise action_error(
            f"{name} = {total} cannot be divided in the ratio of the NUMA nodes", attribute=name
        )
    return scaled


def _store(vm: Vm, cells: list[CellSize]) -> None:
    """Replace the VM's NUMA_NODE attributes with ``cells``, and set a pinned VM's CPU to VCPU.

    Raises ``Failure`` if a cell is not a multiple of HUGEPAGE_SIZE and THREADS.
    """
    wanted = topology(vm)
    vm.spec.remove("NUMA_NODE")
    for cpus, memory_kb in cells:
        if wanted.page_kb and memory_kb % wanted.page_kb:
            raise internal_error(
                "The MEMORY of each NUMA node must be a multiple of HUGEPAGE_SIZE",
                attribute="MEMORY",
            )
        if cpus % wanted.threads:
            raise internal_error("The CPUs of each NUMA node must be a multiple of THREADS")
        vm.spec.add("NUMA_NODE", Vector({"TOTAL_CPUS": str(cpus), "MEMORY": str(memory_kb)}))
    if is_pinned(vm):
        vm.spec.set("CPU", str(hardware.vcpus(vm)))
