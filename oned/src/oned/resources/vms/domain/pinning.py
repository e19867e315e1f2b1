"""The guest's NUMA nodes, their CPUs and memory on the host, and huge pages."""

from oned.resources.vms.capacity.dedicated import numa
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add


def build(domain: Domain) -> None:
    """Add the VM's NUMA cells, CPU pinning and memory backing to the domain's XML."""
    if "TOPOLOGY" not in domain.vm.spec:
        return
    wanted = numa.topology(domain.vm)
    if wanted.cells:
        _add_cells(domain, is_one_to_one=wanted.policy in ("THREAD", "CORE"))
    if wanted.page_kb:
        add(domain.node("memoryBacking/hugepages"), "page", size=wanted.page_kb, unit="KiB")
    access = numa.settings(domain.vm).get("MEMORY_ACCESS")
    if access:
        add(domain.node("memoryBacking"), "access", mode=access)
    if wanted.page_kb or access == "shared":
        # Otherwise libvirt needs a hugetlbfs mount for the size, or shares a file on disk.
        add(domain.node("memoryBacking"), "source", type="memfd")


def _add_cells(domain: Domain, *, is_one_to_one: bool) -> None:
    """Add the guest's NUMA cells to the XML, bound to their CPUs and memory nodes on the host.

    With ``is_one_to_one`` each vCPU is pinned to one CPU. Otherwise it may use all CPUs of its
    cell.
    """
    cells = domain.vm.spec.vectors("NUMA_NODE")
    first = 0
    cputune = domain.node("cputune")
    numatune = domain.node("numatune")
    for number, cell in enumerate(cells):
        count = int(cell["TOTAL_CPUS"])
        cpusets = cell["CPUS"].split(",") if is_one_to_one else [cell["CPUS"]] * count
        for vcpu, cpuset in enumerate(cpusets, first):
            add(cputune, "vcpupin", vcpu=vcpu, cpuset=cpuset)
        vcpus = f"{first}-{first + count - 1}"
        add(domain.node("cpu/numa"), "cell", id=number, cpus=vcpus, memory=cell["MEMORY"])
        add(numatune, "memnode", cellid=number, mode="strict", nodeset=cell["MEMORY_NODE_ID"])
        first += count
    add(cputune, "emulatorpin", cpuset=",".join(cell["CPUS"] for cell in cells))
    nodes = sorted({cell["MEMORY_NODE_ID"] for cell in cells})
    add(numatune, "memory", mode="strict", nodeset=",".join(nodes))
