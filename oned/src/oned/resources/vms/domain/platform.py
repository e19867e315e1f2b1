"""The machine type, its features, clock and power management."""

from __future__ import annotations

from oned.model.common.checks import is_yes
from oned.resources.vms.device_xml import add
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.hardware import section


def build(domain: Domain) -> None:
    vm, root = domain.vm, domain.root
    system, features = section(vm, "OS"), section(vm, "FEATURES")
    add(domain.node("os"), "type", "hvm", arch=system.get("ARCH"), machine=system.get("MACHINE"))
    enabled = domain.node("features")
    for name in ("ACPI", "APIC", "PAE"):
        if is_yes(features, name, default=name == "ACPI"):
            add(enabled, name.lower())
    add(root, "clock", offset="localtime" if is_yes(features, "LOCALTIME") else "utc")
    # A crashed domain that libvirt destroyed would look like a guest that powered itself off.
    add(root, "on_crash", "preserve")
    power = add(root, "pm")  # no action wakes a sleeping guest
    add(power, "suspend-to-mem", enabled="no")
    add(power, "suspend-to-disk", enabled="no")

    if emulator := vm.spec.get("EMULATOR") or domain.host.template.get("EMULATOR"):
        add(domain.devices, "emulator", emulator)
    if is_yes(features, "PVPANIC"):  # not by default: it keeps a guest from rebooting itself
        add(domain.devices, "panic", model="isa")
