"""Records the machine type and CPU with which a guest has booted, and checks hosts against them.

The guest's memory can only be migrated to, or restored on, a host that has both. A guest without a
record, such as an imported one, counts as booted on its last host.
"""

from collections.abc import Callable

from oned.agent.protocol import Result
from oned.agent.protocol.guests import Booted
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.resources.hosts.model import Host
from oned.resources.vms.machine import cpus, hardware
from oned.resources.vms.machine.processors import Processor
from oned.resources.vms.model import Vm
from oned.template import Vector

_NAMED = "custom"
"""libvirt's CPU mode for a named model."""


def reported(result: Result) -> Booted:
    """Return what the result of a boot says about the domain; it may say nothing."""
    details = result.get("details", {})
    return Booted(*(str(details.get(name, "")) for name in Booted._fields))


def record(call: Call, vm: Vm, domain: Booted | None = None) -> None:
    """Set the BOOTED_* items of OS for a guest that has booted on the VM's host as ``domain``.

    What ``domain`` does not say is derived from the host's report. An item is removed if that says
    too little.
    """
    machine, mode = domain or Booted()
    _store(vm, hardware.BOOTED_MACHINE, machine or _at_home(call, vm))
    record_cpu(call, vm, cpus.of_host(call, vm) if mode == cpus.PASSTHROUGH else None)
    record_processor(vm, _processor_at_home(call, vm, mode))


def record_cpu(call: Call, vm: Vm, cpu: cpus.Cpu | None = None) -> None:
    """Set OS/BOOTED_CPU to what the VM's host gives of ``cpu``, by default of the VM's own."""
    _store(vm, hardware.BOOTED_CPU, cpus.at_home(call, vm, cpu).format())


def record_processor(vm: Vm, seen: Processor) -> None:
    """Set OS/BOOTED_HOST_CPU to what the guest has seen of a physical CPU."""
    _store(vm, hardware.BOOTED_HOST_CPU, seen.format())


def keep_cpu(call: Call, vm: Vm) -> None:
    """Record the guest's CPU from the VM's last host if it is missing, before the VM leaves it."""
    if hardware.BOOTED_CPU not in hardware.section(vm, "OS"):
        record_cpu(call, vm)
    record_processor(vm, processor(call, vm))


def accept_host(call: Call, vm: Vm) -> None:
    """Record that a guest which was forced to the VM's host now has that host's CPU."""
    seen = processor(call, vm)
    mode = cpus.PASSTHROUGH if seen.model or seen.signature else _NAMED
    record_cpu(call, vm, cpus.of_last_boot(call, vm))
    record_processor(vm, _processor_at_home(call, vm, mode))


def processor(call: Call, vm: Vm) -> Processor:
    """Return what the guest of a deployed VM has seen of a physical CPU."""
    system = hardware.section(vm, "OS")
    if recorded := system.get(hardware.BOOTED_HOST_CPU):
        return Processor.parse(recorded)
    # The VM's CPU_MODEL may have changed since the boot.
    has_named_model = bool(cpus.Cpu.parse(system.get(hardware.BOOTED_CPU, "")).model)
    return _processor_at_home(call, vm, _NAMED if has_named_model else "")


def _store(vm: Vm, key: str, value: str) -> None:
    """Set an item of the VM's OS, or remove it if ``value`` is empty."""
    if value:
        hardware.set_item(vm, "OS", key, value)
    elif key in (system := hardware.section(vm, "OS")):
        vm.spec.set("OS", Vector(checks.given({**system, key: ""})))


def refusals(call: Call, vm: Vm, *, keeps_memory: bool) -> Callable[[Host], str]:
    """Return a function that gives the reason why a host cannot load the guest's memory, or "".

    Without ``keeps_memory`` it accepts every host.
    """
    if not (keeps_memory and vm.record):
        return lambda _host: ""
    lack_of_cpu = _cpu_refusals(call, vm)
    lack_of_machine = _machine_refusals(call, vm)
    return lambda host: lack_of_cpu(host) or lack_of_machine(host)


def _cpu_refusals(call: Call, vm: Vm) -> Callable[[Host], str]:
    """Return a function that names what a host lacks of the guest's CPU, or gives ""."""
    seen = processor(call, vm)
    cpu = cpus.of_last_boot(call, vm)

    def refusal(host: Host) -> str:
        lack = cpus.offer(host).lack(cpu)
        return seen.refusal(host) or (lack and f"{lack} for the booted guest")

    return refusal


def _machine_refusals(call: Call, vm: Vm) -> Callable[[Host], str]:
    """Return a function that says that a host lacks the guest's machine type, or gives ""."""
    machine = hardware.section(vm, "OS").get(hardware.BOOTED_MACHINE) or _at_home(call, vm)

    def refusal(host: Host) -> str:
        if machine and machine not in (host.template.get("KVM_MACHINES") or machine).split():
            return f"No machine type {machine}, with which the guest has booted"
        return ""

    return refusal


def check(call: Call, vm: Vm, host: Host, *, any_cpu: bool = False) -> None:
    """Refuse another host that could not load the guest's memory. ``any_cpu`` skips the CPU."""
    if not vm.record:
        return
    if not any_cpu and (lack := _cpu_refusals(call, vm)(host)):
        advice = (
            "Choose another host, or power the VM off before it moves. An administrator can risk"
            " a crash of the guest with: onevm migrate --force"
        )
    elif lack := _machine_refusals(call, vm)(host):
        advice = "Upgrade QEMU there, or power the VM off before it moves"
    else:
        return
    if not vm.lifecycle_state.is_on_host:
        advice = f"Choose another host, or discard its memory: onevm undeploy --hard {vm.oid}"
    raise action_error(
        f"VM [{vm.oid}] cannot keep its memory on host [{host.oid}]: {lack}. {advice}",
        attribute="HOST_ID",
    )


def check_home(call: Call, vm: Vm, seen: Processor, advice: str) -> None:
    """Refuse to load memory on the VM's own host, if its guest has ``seen`` another CPU."""
    home = call.peek(Host, vm.current_history.hid) if any(seen) else None
    if home and (lack := seen.refusal(home)):
        raise action_error(f"Host [{home.oid}] cannot load the saved memory: {lack}. {advice}")


def _processor_at_home(call: Call, vm: Vm, mode: str) -> Processor:
    """Return what a guest sees of the CPU of the VM's last host.

    ``mode`` is libvirt's CPU mode, or "" for the one that the VM asks for.
    """
    home = call.peek(Host, vm.current_history.hid)
    if home is None or not any(Processor.of(home)):
        return Processor()
    mode = mode or cpus.mode(call, vm, home)
    return Processor.of(home, is_passed_through=mode in (cpus.PASSTHROUGH, "maximum"))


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
