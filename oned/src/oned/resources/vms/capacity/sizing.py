"""A VM's CPU, vCPUs and memory, and how far they can change while it runs."""

from decimal import Decimal
from typing import NamedTuple

from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.resources.vms import attributes
from oned.resources.vms.capacity.dedicated import numa
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector

BLOCK_MB = 128
"""Linux adds and removes memory in blocks of this size."""


class Size(NamedTuple):
    cpu: Decimal
    vcpus: int
    memory_mb: int

    def at_least(self, other: Size) -> Size:
        """Return the field-wise maximum of the two sizes."""
        return Size(
            max(self.cpu, other.cpu),
            max(self.vcpus, other.vcpus),
            max(self.memory_mb, other.memory_mb),
        )


def size_of(vm: Vm) -> Size:
    return Size(Decimal(vm.spec.get("CPU")), hardware.vcpus(vm), int(vm.spec.get("MEMORY")))


def maximum(vm: Vm, name: str) -> int:
    """Return the VM's VCPU_MAX or MEMORY_MAX (in MB), for the ``name`` "VCPU" or "MEMORY".

    This is the limit for a live resize, and 0 means that none is possible. It is 0 if the attribute
    is missing, for legacy VMs and those that are bound to NUMA nodes, and for VCPU on aarch64.
    VCPU_MAX is capped at ``VCPUS_MAX``.
    """
    is_fixed = hardware.is_legacy(vm) or numa.is_bound(vm)
    value = 0 if is_fixed else int(vm.spec.get(f"{name}_MAX") or 0)
    if value and name == "VCPU":  # QEMU cannot add vCPUs to an aarch64 guest
        return 0 if hardware.is_arm(vm) else min(value, attributes.VCPUS_MAX)
    return value


def plugs_memory(vm: Vm) -> bool:
    """Return True if a live resize hot-plugs memory modules instead of using the balloon."""
    return vm.spec.get("MEMORY_RESIZE_MODE") == "HOTPLUG"


def check_live(vm: Vm, new: Size) -> None:
    """Raise ``Failure`` if the VM's vCPUs or memory cannot change to ``new`` while it runs."""
    old = size_of(vm)
    switches = vm.template.vector("HOT_RESIZE") or Vector()
    for name, switch, before, after in (
        ("VCPU", "CPU_HOT_ADD_ENABLED", old.vcpus, new.vcpus),
        ("MEMORY", "MEMORY_HOT_ADD_ENABLED", old.memory_mb, new.memory_mb),
    ):
        if before == after:
            continue
        if not checks.is_yes(switches, switch, default=True):
            reason = f"HOT_RESIZE/{switch} is off"
        elif hardware.is_legacy(vm):
            reason = "its hardware is too old: it has no OS/HARDWARE_VERSION"
        elif numa.is_bound(vm):
            reason = "it is bound to NUMA nodes"
        elif not (most := maximum(vm, name)):
            reason = f"it has no {name}_MAX" if name == "MEMORY" else "it needs VCPU_MAX and x86"
        elif after > most:
            reason = f"its {name}_MAX is {most}"
        elif name == "VCPU" and after < before and vm.current_history.vm_mad == "qemu":
            # The emulator ejects the vCPU without a DEVICE_DELETED event, so libvirt keeps it.
            reason = "a host with the qemu driver cannot remove vCPUs"
        elif name == "MEMORY" and plugs_memory(vm) and (after - before) % BLOCK_MB:
            reason = f"MEMORY_RESIZE_MODE=HOTPLUG needs steps of {BLOCK_MB} MB"
        else:
            continue
        why = f": {reason}" if maximum(vm, name) else ""
        raise action_error(
            f"Cannot set {name} to {after} while the VM runs: {reason}. Power it off first",
            attribute=name,
            reason=f"This value is not possible while the VM runs{why}. Power it off first",
        )


def _topology(vm: Vm, vcpus: int, *, is_live: bool) -> dict[str, int]:
    """Return {item: new count} for the TOPOLOGY item that is scaled to reach ``vcpus``.

    The item is SOCKETS if ``is_live``, and otherwise CORES. Returns {} if the VM does not set it.
    Raises ``Failure`` if the new count would not be an integer.
    """
    topology = hardware.section(vm, "TOPOLOGY")
    old = hardware.vcpus(vm)
    key = "SOCKETS" if is_live else "CORES"
    if key not in topology:
        return {}
    count, rest = divmod(int(topology[key]) * vcpus, old)
    if rest:
        raise action_error(
            "new VCPU is not multiple of the total number of threads."
            f" With this TOPOLOGY, use a multiple of {old // int(topology[key])}",
            attribute="VCPU",
        )
    return {key: count}


def apply(vm: Vm, size: Size, *, is_live: bool) -> None:
    """Write a new size into ``vm.spec``, and scale its TOPOLOGY or raise ``Failure``.

    ``is_live`` means that the guest runs, so SOCKETS changes instead of CORES.
    """
    for key, count in _topology(vm, size.vcpus, is_live=is_live).items():
        hardware.set_item(vm, "TOPOLOGY", key, str(count))
    for name, old, new in zip(("CPU", "VCPU", "MEMORY"), size_of(vm), size, strict=True):
        if old != new:
            vm.spec.set(name, attributes.SINGLES[name].canonical(f"{Decimal(str(new)):f}"))
