"""Compares the emulator, machine type, firmware and TPM of a VM with what a host reports.

What a host does not report counts as present: older agents report less.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.resources.hosts.model import Host
from oned.resources.settings.vm_settings.fields import ARM
from oned.resources.vms.machine import defaults, firmware, hardware
from oned.resources.vms.model import Vm, cached_by_spec


class _Needs(NamedTuple):
    """The software that a VM needs. ``architecture`` and ``machine`` are empty if any will do."""

    architecture: str
    machine: str
    family: str
    loader: str
    has_secure_boot: bool
    has_tpm: bool


def refusals(vm: Vm, call: Call | None = None) -> Callable[[Host], str]:
    """Return a function that names the software that a host lacks for the VM, or gives "".

    With ``call``, the hardware defaults of each host, its cluster and the zone are applied first.
    """
    own = _needs(vm)

    def refusal(host: Host) -> str:
        """Return a message about the first software that the host lacks for the VM, or ""."""
        needs = own
        if call and (pinned := defaults.to_pin(call, vm, host)):
            hardware.store_defaults(trial := replace(vm, spec=vm.spec.copy()), pinned)
            needs = _needs(trial)
        lack = _lack_of_qemu(needs, host)
        if lack and not (vm.spec.get("EMULATOR") or (call and _has_other_emulator(call, vm, host))):
            return lack
        if needs.loader != "BIOS" and (lack := _lack_of_firmware(needs, host)):
            return lack
        return "No swtpm that works" if needs.has_tpm and _lacks(host, "SWTPM", "YES") else ""

    return refusal


def check(call: Call, vm: Vm, host: Host) -> None:
    """Raise ``Failure`` if the host reports that it lacks software that the VM needs.

    That is the emulator, machine type, firmware or TPM. The first two are not checked if the VM or
    its defaults set an EMULATOR.
    """
    if lack := refusals(vm, call)(host):
        raise action_error(
            f"VM [{vm.oid}] cannot boot on host [{host.oid}]: {lack}. Install it, or see `onehost"
            f" check {host.oid}`. After the fix, run: onehost forceupdate {host.oid}",
            attribute="HOST_ID",
        )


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
