"""Compares the emulator, machine type, firmware, devices and CPU of a VM with a host's report.

What a host does not report counts as present, as for a dummy or an imported host.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from oned.agent.protocol import capabilities, tpm_setup
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.settings.vm_settings.fields import ARM
from oned.resources.vms import domain
from oned.resources.vms.machine import booted, cpus, defaults, firmware, hardware
from oned.resources.vms.model import Vm, cached_by_spec

_DECISIVE = ("ARCH", "OS", "VIDEO", "TPM", "CPU_MODEL", "EMULATOR", "RAW", "SPICE_OPTIONS")
"""The attributes of a host on which the options in a VM's domain can depend."""


class _Needs(NamedTuple):
    """The software that a VM needs. ``architecture`` and ``machine`` are empty if any will do."""

    architecture: str
    machine: str
    family: str
    loader: str
    has_secure_boot: bool
    has_tpm: bool


def refusals(
    vm: Vm, call: Call | None = None, *, keeps_memory: bool = False
) -> Callable[[Host], str]:
    """Return a function that names what a host lacks for the VM, or gives "".

    Without ``call``, the CPU is not compared, and no defaults of the host, its cluster or the zone
    apply. With ``keeps_memory``, the host needs the CPU and machine type of the guest's last boot,
    and otherwise the CPU of its next one.
    """
    lack_of_software = _software_refusals(vm, call)
    if call is None:
        return lack_of_software
    if keeps_memory:
        lack_of_machine = booted.refusals(call, vm, keeps_memory=True)
    else:
        lack_of_machine = cpus.boot_refusals(call, vm)
    return lambda host: lack_of_software(host) or lack_of_machine(host)


def _software_refusals(vm: Vm, call: Call | None) -> Callable[[Host], str]:
    """Return a function that names the software that a host lacks for the VM, or gives ""."""
    lack_of_options = _option_refusals(vm, call) if call else lambda _host: ""

    def refusal(host: Host) -> str:
        """Return a message about the first software that the host lacks for the VM, or ""."""
        needs = _needs(defaults.as_deployed(call, vm, host) if call else vm)
        lack = _lack_of_qemu(needs, host)
        if lack and not (vm.spec.get("EMULATOR") or (call and _has_other_emulator(call, vm, host))):
            return lack
        if needs.loader != "BIOS" and (lack := _lack_of_firmware(needs, host)):
            return lack
        if needs.has_tpm and _lacks(host, "SWTPM", "YES"):
            return _lack_of_tpm(host)
        return lack_of_options(host)

    return refusal


def check(
    call: Call, vm: Vm, host: Host, *, keeps_memory: bool = False, any_cpu: bool = False
) -> None:
    """Raise ``Failure`` if the host reports that it lacks software or a CPU that the VM needs.

    The emulator and a named machine type are not checked if the VM or its defaults set an EMULATOR.
    ``keeps_memory`` means that the guest continues there without a boot, and ``any_cpu`` that it
    may do so on another CPU.
    """
    if lack := _software_refusals(vm, call)(host):
        raise action_error(
            f"VM [{vm.oid}] cannot boot on host [{host.oid}]: {lack}. Install it, or see `onehost"
            f" check {host.oid}`. After the fix, run: onehost forceupdate {host.oid}",
            attribute="HOST_ID",
        )
    if keeps_memory:
        booted.check(call, vm, host, any_cpu=any_cpu)
    else:
        check_cpu(call, vm, host)


def check_cpu(call: Call, vm: Vm, host: Host) -> None:
    """Raise ``Failure`` if the host lacks the CPU model or a feature of the VM's next boot."""
    if lack := cpus.boot_refusals(call, vm)(host):
        raise action_error(
            f"VM [{vm.oid}] cannot boot on host [{host.oid}]: {lack}. Choose another host, or"
            f" change CPU_MODEL or the cluster's EVC_MODE: `onecluster show {host.cluster_id}`"
            " names the best model that all its hosts have",
            attribute="HOST_ID",
        )


def libvirt_version(host: Host) -> tuple[int, ...]:
    """Return the (major, minor) that the host reports, or () if it reports none."""
    version = re.fullmatch(r"(\d{1,9})\.(\d{1,9})", host.template.get("LIBVIRT_VERSION"))
    return tuple(map(int, version.groups())) if version else ()


@cached_by_spec
def _needs(vm: Vm) -> _Needs:
    """Return the architecture, machine type, firmware and TPM that the VM needs from a host."""
    is_arm = hardware.is_arm(vm)
    is_named = hardware.names_architecture(hardware.effective(vm, "OS"))
    return _Needs(
        architecture=(ARM if is_arm else "x86_64") if is_named else "",
        machine=hardware.machine_type(vm),
        family="virt" if is_arm else "q35" if hardware.is_q35(vm) else "pc",
        loader=hardware.firmware(vm),
        has_secure_boot=hardware.has_secure_boot(vm),
        has_tpm=bool(firmware.tpm_model(vm)),
    )


def _option_refusals(vm: Vm, call: Call) -> Callable[[Host], str]:
    """Return a function that names a value of the VM's domain that a host lacks, or gives "".

    The domain is built once for each kind of host, and not for the kind on which the guest runs.
    """
    lacks: dict[str, str] = {}

    def refusal(host: Host) -> str:
        if not (options := host.template.get(capabilities.ATTRIBUTE)):
            return ""
        if not lacks and vm.lifecycle_state in (State.RUNNING, State.UNKNOWN):
            if home := call.peek(Host, vm.current_history.hid):
                lacks[_kind(home)] = ""
        if (kind := _kind(host)) not in lacks:
            choices = _choices(call, defaults.as_deployed(call, vm, host), host)
            lacks[kind] = capabilities.lack(choices, options)
        return lacks[kind]

    return refusal


def _kind(host: Host) -> str:
    """Return a text that is the same for hosts with the same options and defaults."""
    values = (host.template.values(name) for name in (capabilities.ATTRIBUTE, *_DECISIVE))
    return repr((host.vm_mad, host.cluster_id, *values))


def _choices(call: Call, vm: Vm, host: Host) -> list[tuple[str, str]]:
    """Return the options that the VM's domain would use on a host, with their values.

    There are none for another emulator than the one that the host reports on, or if the domain
    cannot be built: its boot then says why.
    """
    try:
        root = domain.sketch(call, vm, host)
    except Failure:
        return []
    is_other = hardware.is_arm(vm) != (host.template.get("ARCH") == ARM)
    is_other = is_other or root.find("devices/emulator") is not None
    return [] if is_other else list(capabilities.used(root))


def _lack_of_tpm(host: Host) -> str:
    """Return the reason why a host reports no working swtpm, as far as its attributes tell."""
    if (version := libvirt_version(host)) and tpm_setup.too_old(version):
        needed = ".".join(map(str, tpm_setup.LIBVIRT_MIN))
        return f"No libvirt {needed} or later, which a TPM needs"
    return "No swtpm that works"


def _has_other_emulator(call: Call, vm: Vm, host: Host) -> bool:
    """Return True if the host, its cluster or the zone sets a default EMULATOR."""
    return bool(defaults.Defaults(call, vm, host).single("EMULATOR"))


def _lack_of_qemu(needs: _Needs, host: Host) -> str:
    """Return a message if the host's QEMU lacks the architecture or machine type, or else "".

    Only a versioned machine type of the host's own architecture is checked.
    """
    if needs.architecture and _lacks(host, "GUEST_ARCHS", needs.architecture):
        return f"No QEMU for {needs.architecture}"
    # Only versions differ between hosts, and a host lists those of its own architecture.
    is_listed = needs.machine != needs.family and needs.architecture == host.template.get("ARCH")
    if needs.machine and is_listed and _lacks(host, "KVM_MACHINES", needs.machine):
        return f"No machine type {needs.machine}"
    return ""


def _lack_of_firmware(needs: _Needs, host: Host) -> str:
    """Return a message if the host has no suitable UEFI firmware, or else ""."""
    wanted = needs.loader
    if wanted == "UEFI":
        wanted = needs.architecture or host.template.get("ARCH", "x86_64")
        wanted += "-secure" if needs.has_secure_boot else ""
    if _lacks(host, "UEFI_FIRMWARE", wanted):
        return f"No UEFI firmware ({wanted})"
    pairs = (pair.rpartition(":") for pair in host.template.get("UEFI_MACHINES").split())
    families = {family for name, _, family in pairs if name == wanted}
    if families and needs.family not in families:
        return f"No UEFI firmware for the machine type {needs.family}"
    return ""


def _lacks(host: Host, attribute: str, word: str) -> bool:
    """Return True if the host reports a list in ``attribute``, and ``word`` is not in it."""
    return word not in (host.template.get(attribute) or word).split()
