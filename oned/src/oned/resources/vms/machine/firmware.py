"""A VM's UEFI variables and TPM state, which are files in its directory."""

from posixpath import basename

from oned.agent.protocol.adoption import VARIABLES_SUFFIX
from oned.agent.protocol.devices import TPM_STATE
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm

FORMER_SUFFIX = VARIABLES_SUFFIX


def tpm_model(vm: Vm) -> str:
    """Return the model of the VM's TPM, or "" if it has none."""
    return hardware.effective(vm, "TPM").get("MODEL", "")


def variables_file(vm: Vm) -> str:
    """Return the name of the VM's UEFI variables file, or "" for BIOS.

    Each firmware has its own file, since size and enrolled keys differ.
    """
    name = variables_kind(vm)
    ours, _, former = hardware.section(vm, "OS").get(hardware.VARIABLES, "").partition(":")
    return basename(former) if ours == name and former.endswith(FORMER_SUFFIX) else name


def keep_variables(vm: Vm, former: str) -> None:
    """Record in OS that the VM uses OpenNebula's variables file ``former`` with its current
    firmware.

    A running domain still refers to that file.
    """
    hardware.set_item(vm, "OS", hardware.VARIABLES, f"{variables_kind(vm)}:{former}")


def variables_kind(vm: Vm) -> str:
    """Return OneZone's name for the variables file of the VM's firmware, or "" for BIOS."""
    match hardware.firmware(vm):
        case "BIOS":
            return ""
        case "UEFI":
            return "nvram.secure" if hardware.has_secure_boot(vm) else "nvram"
        case path:
            return f"nvram.{basename(path)}"


def state_files(vm: Vm) -> list[str]:
    """Return the names of the VM's UEFI variables and TPM state files, if it uses them.

    The guest writes to these besides its disks. Its first boot creates them.
    """
    return list(filter(None, (variables_file(vm), tpm_model(vm) and TPM_STATE)))
