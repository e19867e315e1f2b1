"""Matches the architecture of a guest with that of a host."""

from oned.model.calls.failures import action_error
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings.fields import ARM
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


def runs_on(vm: Vm, host: Host) -> bool:
    """Return True if the host can run the VM's architecture, or reports none.

    KVM runs only its own architecture. A VM that names none gets that of its first host.
    """
    if not (reported := host.template.get("ARCH")):
        return True
    if hardware.names_architecture(hardware.effective(vm, "OS")):
        return host.vm_mad != "kvm" or hardware.is_arm(vm) == (reported == ARM)
    return reported != ARM or not vm.record


def check(vm: Vm, host: Host) -> None:
    """Raise ``Failure`` if the host cannot run the VM's architecture."""
    if not runs_on(vm, host):
        raise action_error(
            f"VM [{vm.oid}] is an {ARM if hardware.is_arm(vm) else 'x86'} guest,"
            f" and host [{host.oid}] has ARCH {host.template.get('ARCH')}",
            attribute="HOST_ID",
        )
