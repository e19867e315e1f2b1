"""Adds the CPU's model, features and topology to a libvirt domain's XML."""

from math import gcd

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.resources.settings.vm_settings.fields import CPU_MODES, is_arm_cpu
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.domain.device_xml import add
from oned.resources.vms.machine import cpu_settings, hardware
from oned.resources.vms.model import Vm


def check(_call: Call, vm: Vm) -> None:
    """Raise ``Failure`` if the VM's CPU model belongs to another architecture."""
    model = hardware.section(vm, "CPU_MODEL").get("MODEL", "")
    if not cpu_settings.suits(vm, model):
        architecture = "aarch64" if is_arm_cpu(model) else "x86_64"
        raise internal_error(f"The CPU model {model} needs OS/ARCH = {architecture}")


def build(domain: Domain) -> None:
    """Add the CPU model and features to the domain."""
    is_kvm = domain.root.get("type") == "kvm"
    model, flags = cpu_settings.resolve(domain.call, domain.vm, domain.host, is_kvm=is_kvm)
    if model == "host-passthrough" and not is_kvm:
        domain.node("cpu").set("mode", "maximum")  # an emulator cannot pass the host's CPU through
    elif model in CPU_MODES.words:
        domain.node("cpu").set("mode", model)
    elif model:
        add(domain.node("cpu"), "model", model, fallback="forbid")
    for name, is_required in flags.items():
        policy = "require" if is_required else "disable"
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
