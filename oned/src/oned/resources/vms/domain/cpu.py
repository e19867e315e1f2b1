"""The CPU model and topology."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.resources.clusters import Cluster
from oned.resources.hosts import Host
from oned.resources.vms import attributes, hardware
from oned.resources.vms.device_xml import add
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.hardware import section
from oned.resources.vms.model import Vm
from oned.template import Vector


def build(domain: Domain) -> None:
    vm, root, model = domain.vm, domain.root, _cpu_model(domain.call, domain.vm, domain.host)
    topology = section(vm, "TOPOLOGY")
    if not model and "CORES" not in topology:
        return
    cpu = domain.node("cpu")
    if model == "host-passthrough" and root.get("type") == "qemu":
        cpu.set("mode", "maximum")  # an emulator cannot pass the host's CPU through
    elif model in {"host-passthrough", "host-model"}:
        cpu.set("mode", model)
    elif model:
        add(cpu, "model", model, fallback="forbid")
    if "CORES" in topology:
        add(cpu, "topology", **{key.lower(): topology[key] for key in attributes.TOPOLOGY})


def _cpu_model(call: Call, vm: Vm, host: Host) -> str:
    """The model that VM, host, cluster or oned.conf names first; empty for QEMU's default."""
    own = hardware.section(vm, "CPU_MODEL").get("MODEL", "")
    # The emulator for i686 cannot provide a 64-bit CPU.
    if own or hardware.is_legacy(vm) or hardware.section(vm, "OS").get("ARCH") == "i686":
        return own
    for holder in (host, call.view(Cluster, host.cluster_id)):
        named = (holder.template.vector("CPU_MODEL") or Vector()).get("MODEL", "")
        if model := attributes.CPU_MODEL.canonical(named):
            return model
    return attributes.CPU_MODEL.canonical(call.config.default_cpu_model)
