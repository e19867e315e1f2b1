"""Records the machine type and CPU with which a guest has booted, and checks hosts against them.

The guest's memory can only be migrated to, or restored on, a host that has both.
"""

from __future__ import annotations

from collections.abc import Callable

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.hosts.model import Host
from oned.resources.vms.machine import cpus, hardware
from oned.resources.vms.model import Vm
from oned.template import Vector


def record(call: Call, vm: Vm) -> None:
    """Set OS/BOOTED_MACHINE and OS/BOOTED_CPU to those with which the VM has just booted.

    An item is removed if the host reports too little, and left alone until all servers of the zone
    support it.
    """
    if call.has(Level.FITNESS):
        _store(vm, hardware.BOOTED_MACHINE, _at_home(call, vm))
    record_cpu(call, vm)


def record_cpu(call: Call, vm: Vm, cpu: cpus.Cpu | None = None) -> None:
    """Set OS/BOOTED_CPU to what the VM's host gives of ``cpu``, by default of the VM's own."""
    if call.has(Level.SHARED_FAULTS):
        _store(vm, hardware.BOOTED_CPU, cpus.at_home(call, vm, cpu).format())


def keep_cpu(call: Call, vm: Vm) -> None:
    """Set a missing OS/BOOTED_CPU from the VM's last host, before the VM gets another."""
    if hardware.BOOTED_CPU not in hardware.section(vm, "OS"):
        record_cpu(call, vm)


def _store(vm: Vm, key: str, value: str) -> None:
    """Set an item of the VM's OS, or remove it if ``value`` is empty."""
    if value:
        hardware.set_item(vm, "OS", key, value)
    elif key in (system := hardware.section(vm, "OS")):
        vm.spec.set("OS", Vector(checks.given({**system, key: ""})))


def refusals(call: Call, vm: Vm, *, keeps_memory: bool) -> Callable[[Host], str]:
    """Return a function that gives the reason why a host cannot load the guest's memory, or "".

    Without ``keeps_memory`` it accepts every host. A guest without a record of its boot, such as an
    imported one, counts as booted on its current host.
    """
    if not (keeps_memory and vm.record):
        return lambda _host: ""
    machine = hardware.section(vm, "OS").get(hardware.BOOTED_MACHINE) or _at_home(call, vm)
    cpu = cpus.of_last_boot(call, vm)

    def refusal(host: Host) -> str:
        """Return a message if the host lacks the guest's machine type or CPU, or else ""."""
        if lack := cpus.offer(host).lack(cpu):
            return f"{lack} for the booted guest"
        if machine and machine not in (host.template.get("KVM_MACHINES") or machine).split():
            return f"No machine type {machine}, with which the guest has booted"
        return ""

    return refusal


def check(call: Call, vm: Vm, host: Host) -> None:
    """Refuse another host that could not load the guest's memory."""
    if lack := refusals(call, vm, keeps_memory=True)(host):
        if not vm.lifecycle_state.is_on_host:
            advice = f"Choose another host, or discard its memory: onevm undeploy --hard {vm.oid}"
        elif cpus.offer(host).lack(cpus.of_last_boot(call, vm)):
            advice = "Choose another host, or power the VM off and give it a CPU that both have"
        else:
            advice = "Upgrade QEMU there, or power the VM off before it moves"
        raise action_error(
            f"VM [{vm.oid}] cannot keep its memory on host [{host.oid}]: {lack}. {advice}",
            attribute="HOST_ID",
        )


def _at_home(call: Call, vm: Vm) -> str:
    """Return the exact machine type that a boot on the VM's last host would get, or "" if
    unknown.
    """
    if (home := call.peek(Host, vm.current_history.hid)) is None:
        return ""
    wanted = hardware.machine_type(vm) or "pc"
    aliases = dict(
        pair.partition(":")[::2] for pair in home.template.get("MACHINE_ALIASES").split()
    )
    is_listed = aliases and wanted in home.template.get("KVM_MACHINES").split()
    return aliases.get(wanted, wanted) if is_listed else ""
