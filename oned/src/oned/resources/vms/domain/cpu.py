"""Adds the CPU's model, features and topology to a libvirt domain's XML.

A *legacy* VM is one that release 0.2 created. It keeps the CPU model of that release.
"""

from __future__ import annotations

from math import gcd

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.resources.clusters import Cluster
from oned.resources.settings.vm_settings.fields import (
    CPU_FEATURES,
    CPU_MODEL,
    CPU_MODES,
    is_arm_cpu,
)
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's CPU model belongs to another architecture."""
    model = hardware.section(vm, "CPU_MODEL").get("MODEL", "")
    if not _suits(vm, model):
        architecture = "aarch64" if is_arm_cpu(model) else "x86_64"
        raise internal_error(f"The CPU model {model} needs OS/ARCH = {architecture}")


def build(domain: Domain) -> None:
    """Add the CPU model and features to the domain.

    The cluster's EVC_MODE overrides the VM's model, unless it is for another architecture or the
    guest is 32-bit.
    """
    wanted = _settings(domain)
    features = CPU_FEATURES.read(wanted.get("FEATURES", ""), ())
    model = (
        cluster_model(domain.call.view(Cluster, domain.host.cluster_id), domain.vm)
        or wanted.get("MODEL")
        or _fallback_model(domain, has_features=bool(features))
    )
    if model == "host-passthrough" and domain.root.get("type") == "qemu":
        domain.node("cpu").set("mode", "maximum")  # an emulator cannot pass the host's CPU through
    elif model in CPU_MODES.words:
        domain.node("cpu").set("mode", model)
    elif model:
        add(domain.node("cpu"), "model", model, fallback="forbid")
    policies = {flag.lstrip("+-"): "disable" if flag[0] == "-" else "require" for flag in features}
    for name, policy in policies.items():
        add(domain.node("cpu"), "feature", policy=policy, name=name)


def finish(domain: Domain) -> None:
    """Add the CPU topology, if the VM has one.

    It must cover the vCPUs that can be added later, so it may get more sockets than TOPOLOGY says.
    """
    topology = hardware.section(domain.vm, "TOPOLOGY")
    if "CORES" in topology:
        count = int(domain.root.findtext("vcpu", ""))
        threads = gcd(count, int(topology["THREADS"]))
        cores = gcd(count // threads, int(topology["CORES"]))
        sockets = count // threads // cores
        add(domain.node("cpu"), "topology", sockets=sockets, cores=cores, threads=threads)


def cluster_model(cluster: Cluster, vm: Vm) -> str:
    """Return the cluster's EVC_MODE, which overrides the VM's CPU model, or "" if none applies."""
    model = CPU_MODEL.read(cluster.template.get("EVC_MODE"), "")
    return model if _suits(vm, model) and not _is_32_bit(vm) else ""


def _suits(vm: Vm, model: str) -> bool:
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


def _settings(domain: Domain) -> dict[str, str]:
    """Return the VM's CPU_MODEL items, completed with the defaults of its host, cluster and zone.

    Defaults for another architecture are skipped, and legacy and 32-bit VMs get none.
    """
    vm = domain.vm
    settings = dict(hardware.section(domain.vm, "CPU_MODEL"))
    for items in () if _keeps_qemu_default(vm) else domain.defaults.layers("CPU_MODEL"):
        if _suits(vm, items.get("MODEL", "")):
            settings = items | settings
    return hardware.without_disabled("CPU_MODEL", settings)


def _fallback_model(domain: Domain, *, has_features: bool) -> str:
    """Return the CPU model for a VM that gets none from any template, or "" for QEMU's default."""
    vm = domain.vm
    configured = CPU_MODEL.canonical(domain.call.config.default_cpu_model)
    if hardware.is_arm(vm):
        return "host-passthrough" if domain.root.get("type") == "kvm" else "cortex-a72"
    if not (_keeps_qemu_default(vm) or hardware.is_imported(vm)):
        return configured
    # libvirt takes features only with a model.
    return ("qemu32" if _is_32_bit(vm) else "qemu64") if has_features else ""
