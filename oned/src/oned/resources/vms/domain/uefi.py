"""Adds UEFI, Secure Boot and the TPM to a libvirt domain's XML."""

from oned.agent.protocol.devices import tpm_socket
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.template.types import Unsupported


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the firmware or TPM settings are incomplete or do not suit the
    machine.
    """
    is_arm = hardware.is_arm(vm)
    tpm = hardware.section(vm, "TPM")
    if tpm and "MODEL" not in tpm:
        raise internal_error("TPM needs a MODEL: tpm-crb or tpm-tis")
    if is_arm and tpm.get("MODEL") == "tpm-crb":
        raise internal_error("An aarch64 guest needs TPM/MODEL = tpm-tis")
    if hardware.firmware(vm) == "BIOS":
        if is_arm:
            raise internal_error("An aarch64 guest has no BIOS: set OS/FIRMWARE = UEFI")
        return
    checks.optional(hardware.section(vm, "OS"), "FIRMWARE_FORMAT", Unsupported("raw"), "")
    if hardware.needs_smm(vm) and not hardware.is_q35(vm):
        raise internal_error("Secure Boot needs OS/MACHINE = q35")
    if not (is_arm or checks.is_yes(hardware.effective(vm, "FEATURES"), "ACPI", default=True)):
        raise internal_error("UEFI needs FEATURES/ACPI = YES")


def build(domain: Domain) -> None:
    """Add the UEFI firmware with its variables file, and the TPM, if the VM has them."""
    if variables := firmware.variables_file(domain.vm):
        _add_loader(domain)
        add(domain.node("os"), "nvram", f"{domain.machine['directory']}/{variables}")
    if model := firmware.tpm_model(domain.vm):
        tpm = add(domain.devices, "tpm", model="tpm-tis" if hardware.is_arm(domain.vm) else model)
        path = tpm_socket(domain.machine)
        add(add(tpm, "backend", type="external"), "source", type="unix", mode="connect", path=path)


def _add_loader(domain: Domain) -> None:
    """Add the UEFI firmware, by path or for libvirt to choose, with its Secure Boot settings."""
    vm = domain.vm
    system = domain.node("os")
    if hardware.firmware(vm) == "UEFI":
        system.set("firmware", "efi")
        wanted = add(system, "firmware")
        enabled = "yes" if hardware.has_secure_boot(vm) else "no"
        # Without enrolled keys, a firmware with Secure Boot starts anything.
        for name in ("enrolled-keys", "secure-boot"):
            add(wanted, "feature", name=name, enabled=enabled)
        add(system, "loader")  # Without it, libvirt up to 8.4 ignores <nvram>.
    else:
        add(system, "loader", hardware.firmware(vm), readonly="yes", type="pflash")
    if hardware.needs_smm(vm):
        domain.node("os/loader").set("secure", "yes")
        domain.node("features/smm").set("state", "on")
