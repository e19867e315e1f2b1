"""The architecture and machine type, with their features, clock and power management."""

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common.checks import is_yes
from oned.resources.settings.vm_settings.fields import ARM, EMULATOR
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's machine type or one of its FEATURES does not suit OS/ARCH."""
    is_arm = hardware.is_arm(vm)
    features = hardware.without_disabled("FEATURES", hardware.section(vm, "FEATURES"))
    if is_arm != hardware.machine_type(vm).startswith("virt"):
        raise internal_error("OS/MACHINE must be virt for aarch64, and pc or q35 for x86")
    if "GIC" in features and not is_arm:
        raise internal_error("FEATURES/GIC needs OS/ARCH = aarch64")
    for name in ("APIC", "PAE", "HYPERV", "PVPANIC") if is_arm else ():
        if is_yes(features, name):
            raise internal_error(f"FEATURES/{name} is only for x86 guests")


def build(domain: Domain) -> None:
    """Add the machine type, features, clock, emulator and power settings to the domain's XML."""
    vm = domain.vm
    is_arm = hardware.is_arm(domain.vm)
    features = hardware.effective(vm, "FEATURES")
    architecture = ARM if is_arm else hardware.effective(vm, "OS").get("ARCH")
    machine = hardware.machine_type(vm) or None
    add(domain.node("os"), "type", "hvm", arch=architecture, machine=machine)
    for name in ("ACPI",) if is_arm else ("ACPI", "APIC", "PAE"):
        if is_yes(features, name, default=name == "ACPI"):
            add(domain.node("features"), name.lower())
    domain.node("clock").set("offset", "localtime" if is_yes(features, "LOCALTIME") else "utc")
    # A crashed domain that libvirt destroyed would look like a guest that powered itself off.
    add(domain.root, "on_crash", "preserve")
    named = vm.spec.get("EMULATOR") or EMULATOR.read(domain.host.template.get("EMULATOR"), "")
    if emulator := named or domain.defaults.single("EMULATOR"):
        domain.devices.insert(0, add(domain.devices, "emulator", emulator))
    if is_arm:
        if "GIC" in features:
            add(domain.node("features"), "gic", version=features["GIC"])
        return
    for state in ("mem", "disk"):  # no action wakes a sleeping guest
        add(domain.node("pm"), f"suspend-to-{state}", enabled="no")
    if is_yes(features, "PVPANIC"):  # not by default: it keeps a guest from rebooting itself
        add(domain.devices, "panic", model="isa")
