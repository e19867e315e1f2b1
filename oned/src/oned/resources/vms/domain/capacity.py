"""Adds memory, vCPUs and CPU shares to a libvirt domain's XML."""

from decimal import Decimal
from math import ceil

from oned.resources.hosts import Host
from oned.resources.vms.capacity import sizing
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add

_SHARES = {"1": (1024, 262_144), "2": (100, 10_000)}
"""By version of cgroups: the weight of one CPU, and the highest."""

_SLOTS = 16
_SLOTS_MAX = 256


def build(domain: Domain) -> None:
    """Add the VM's memory, vCPUs and CPU shares to the domain."""
    size = sizing.size_of(domain.vm)
    _add_memory(domain, size.memory_mb)
    _add_vcpus(domain, size.vcpus)
    if weight := shares(domain.host, size.cpu):
        add(domain.node("cputune"), "shares", str(weight))


def finish(domain: Domain) -> None:
    """Add a single NUMA cell to a domain that allows memory hot-plug and has no cells.

    Memory can only be plugged into a NUMA node.
    """
    root = domain.root
    if root.find("maxMemory") is not None and root.find("cpu/numa") is None:
        cpus = f"0-{int(root.findtext('vcpu', '')) - 1}"
        memory = root.findtext("memory")
        add(domain.node("cpu/numa"), "cell", id=0, cpus=cpus, memory=memory, unit="MiB")


def shares(host: Host, cpu: Decimal) -> int:
    """Return the cgroup CPU weight on this host for a VM whose CPU attribute is ``cpu``.

    Returns 0 on a host without the CPU controller, where libvirt refuses any weight.
    """
    per_cpu, most = _SHARES.get(host.template.get("CGROUPS_VERSION"), (0, 0))
    return min(max(2, ceil(cpu * per_cpu)), most)


def _add_memory(domain: Domain, memory_mb: int) -> None:
    """Add the memory size, and room to grow to MEMORY_MAX by hot-plug or by the balloon."""
    vm = domain.vm
    root = domain.root
    most = sizing.maximum(domain.vm, "MEMORY")
    memory = add(root, "memory", str(memory_mb), unit="MiB")
    if most <= memory_mb:
        return
    if sizing.plugs_memory(vm):
        slots = min(int(vm.spec.get("MEMORY_SLOTS") or 0) or _SLOTS, _SLOTS_MAX)
        add(root, "maxMemory", str(most), slots=slots, unit="MiB")
    else:
        memory.text = str(most)
        add(root, "currentMemory", str(memory_mb), unit="MiB")


def _add_vcpus(domain: Domain, count: int) -> None:
    """Add ``count`` enabled vCPUs, and disabled ones for hot-plug up to VCPU_MAX."""
    most = max(count, sizing.maximum(domain.vm, "VCPU"))
    add(domain.root, "vcpu", str(most), current=count if count < most else None)
    # By default, the vCPUs that a guest boots with can never be removed.
    for number in range(most if sizing.maximum(domain.vm, "VCPU") else 0):
        enabled = "yes" if number < count else "no"
        removable = "yes" if number else "no"
        add(domain.node("vcpus"), "vcpu", id=number, enabled=enabled, hotpluggable=removable)
