"""Records the exact machine type with which a guest has booted, and checks hosts against it.

The guest's memory can only be migrated to, or restored on, a QEMU that has that type.
"""

from __future__ import annotations

from collections.abc import Callable

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.hosts.model import Host
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector


def record(call: Call, vm: Vm) -> None:
    """Set OS/BOOTED_MACHINE to the exact machine type with which the VM has just booted.

    The item is removed if the host does not report that type. Does nothing until all servers of the
    zone support the item.
    """
    if not call.has(Level.FITNESS):
        return
    if machine := _at_home(call, vm):
        hardware.set_item(vm, "OS", hardware.BOOTED_MACHINE, machine)
    elif hardware.BOOTED_MACHINE in (system := hardware.section(vm, "OS")):
        vm.spec.set("OS", Vector(checks.given({**system, hardware.BOOTED_MACHINE: ""})))


def refusals(call: Call, vm: Vm, *, keeps_memory: bool) -> Callable[[Host], str]:
    """Return a function that gives the reason why a host cannot load the guest's memory, or "".

    Without ``keeps_memory`` it accepts every host. A guest without a recorded machine type, such as
    an imported one, counts as booted on its current host.
    """
    machine = ""
    if keeps_memory and vm.record:
        machine = hardware.section(vm, "OS").get(hardware.BOOTED_MACHINE) or _at_home(call, vm)

    def refusal(host: Host) -> str:
        """Return a message if the host's list of machine types lacks the guest's, or else ""."""
        if not machine or machine in (host.template.get("KVM_MACHINES") or machine).split():
            return ""
        return f"No machine type {machine}, with which the guest has booted"

    return refusal


def check(call: Call, vm: Vm, host: Host) -> None:
    """Refuse another host that could not load the guest's memory."""
    if lack := refusals(call, vm, keeps_memory=True)(host):
        raise action_error(
            f"VM [{vm.oid}] cannot keep its memory on host [{host.oid}]: {lack}. Upgrade QEMU"
            " there, or power the VM off before it moves",
            attribute="HOST_ID",
        )


def _at_home(call: Call, vm: Vm) -> str:
    """Return the exact machine type that a boot on the VM's last host would get, or "" if
    unknown.
    """
    if (home := Host.load(call.reader, vm.current_history.hid)) is None:
        return ""
    wanted = hardware.machine_type(vm) or "pc"
    aliases = dict(
        pair.partition(":")[::2] for pair in home.template.get("MACHINE_ALIASES").split()
    )
    is_listed = aliases and wanted in home.template.get("KVM_MACHINES").split()
    return aliases.get(wanted, wanted) if is_listed else ""
