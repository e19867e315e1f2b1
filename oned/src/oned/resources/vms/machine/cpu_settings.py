"""Resolves the CPU model and flags with which a VM boots on a host.

A *flag* is a CPU feature to require, or with a minus to remove. A legacy VM gets no default CPU
model.
"""

from oned.model.calls.call import Call
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Host
from oned.resources.settings.vm_settings.fields import (
    CPU_FEATURES,
    CPU_MODEL,
    CPU_MODES,
    is_arm_cpu,
)
from oned.resources.vms.machine import hardware
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.model import Vm


def resolve(call: Call, vm: Vm, host: Host, *, is_kvm: bool) -> tuple[str, dict[str, bool]]:
    """Return the model ("" for QEMU's default), and for each flag's feature whether it is required.

    The cluster's EVC_MODE overrides the VM's model, unless it is for another architecture or the
    guest is 32-bit.
    """
    settings = _settings(vm, Defaults(call, vm, host))
    flags = CPU_FEATURES.read(settings.get("FEATURES", ""), ())
    model = (
        cluster_model(call.view(Cluster, host.cluster_id), vm)
        or settings.get("MODEL")
        or _fallback_model(call, vm, is_kvm=is_kvm, has_features=bool(flags))
    )
    return model, {flag.lstrip("+-"): flag[0] != "-" for flag in flags}


def cluster_model(cluster: Cluster, vm: Vm) -> str:
    """Return the cluster's EVC_MODE, which overrides the VM's CPU model, or "" if none applies."""
    model = CPU_MODEL.read(cluster.template.get("EVC_MODE"), "")
    return model if suits(vm, model) and not _is_32_bit(vm) else ""


def suits(vm: Vm, model: str) -> bool:
    """Return True if a CPU model is empty, a mode such as host-model, or of the VM's
    architecture.
    """
    return not model or model in CPU_MODES.words or is_arm_cpu(model) == hardware.is_arm(vm)


def _keeps_qemu_default(vm: Vm) -> bool:
    """Return True if configured default CPU models do not apply: for legacy and 32-bit VMs.

    The emulator for i686 cannot provide a 64-bit CPU.
    """
    return hardware.is_legacy(vm) or _is_32_bit(vm)


def _is_32_bit(vm: Vm) -> bool:
    return hardware.effective(vm, "OS").get("ARCH") == "i686"


def _settings(vm: Vm, defaults: Defaults) -> dict[str, str]:
    """Return the VM's CPU_MODEL items, completed with the defaults of its host, cluster and zone.

    Defaults for another architecture are skipped, and legacy and 32-bit VMs get none.
    """
    settings = dict(hardware.section(vm, "CPU_MODEL"))
    for items in () if _keeps_qemu_default(vm) else defaults.layers("CPU_MODEL"):
        if suits(vm, items.get("MODEL", "")):
            settings = items | settings
    return hardware.without_disabled("CPU_MODEL", settings)


def _fallback_model(call: Call, vm: Vm, *, is_kvm: bool, has_features: bool) -> str:
    """Return the CPU model for a VM that gets none from any template, or "" for QEMU's default."""
    configured = CPU_MODEL.canonical(call.config.default_cpu_model)
    if hardware.is_arm(vm):
        return "host-passthrough" if is_kvm else "cortex-a72"
    if not (_keeps_qemu_default(vm) or hardware.is_imported(vm)):
        return configured
    # libvirt takes features only with a model.
    return ("qemu32" if _is_32_bit(vm) else "qemu64") if has_features else ""
