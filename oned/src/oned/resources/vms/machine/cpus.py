"""Compares the CPU of an x86 guest with the models and features that hosts report.

The scheduler cannot override a wrong refusal, while libvirt still checks most of what passes here.
So anything uncertain passes: a list that a host does not report, another architecture, and a CPU
that RAW XML describes.
"""

import re
from collections.abc import Callable, Hashable
from functools import lru_cache
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Host
from oned.resources.settings.vm_settings.fields import ARM, CPU_MODES
from oned.resources.vms.machine import cpu_settings, hardware
from oned.resources.vms.machine.defaults import Defaults, as_deployed
from oned.resources.vms.model import Vm
from oned.template import cpu_models

EMULATOR = "qemu"
"""The VM_MAD of hosts that emulate the CPU."""

PASSTHROUGH = "host-passthrough"

_RAW_CPU = re.compile(r"<cpu[\s>]")
_RAW_MODE = re.compile(r"""<cpu\s[^>]*\bmode\s*=\s*["']([\w-]+)""")
_FEATURES_SHOWN = 5
_ALIASES = {
    "sse3": "pni",
    "sse4-1": "sse4.1",
    "sse4-2": "sse4.2",
    "pclmulqdq": "pclmuldq",
    "xd": "nx",
    "i64": "lm",
    "ffxsr": "fxsr-opt",
}

_ADDED_BY_KVM = (
    "amd-ssbd,amd-stibp,arat,arch-capabilities,hypervisor,ibpb,ibrs,spec-ctrl,ssbd,stibp,"
    "tsc-deadline,tsc_adjust,umip,virt-ssbd,x2apic"
)
"""Features that KVM may give a guest although the physical CPU does not list them."""


class Cpu(NamedTuple):
    """A CPU that a host must offer. ``model`` is empty if only the features are compared."""

    model: str = ""
    features: frozenset[str] = frozenset()

    @classmethod
    def named(cls, model: str, *features: str) -> Cpu:
        """Build a CPU from the names of its model and features, in any spelling."""
        return cls(model, frozenset(map(_canonical, features)))

    @classmethod
    def parse(cls, text: str) -> Cpu:
        """Read the result of ``format``."""
        return cls.named(*(word.strip() for word in text.split("+")))

    def format(self) -> str:
        """Return a text such as "Nehalem +aes +pcid"."""
        return " +".join((self.model, *sorted(self.features))).strip()

    def as_features(self) -> Cpu:
        """Return a copy that needs the model's instruction sets in place of the model."""
        return Cpu("", self.features | cpu_models.instruction_sets(self.model))


class Offer(NamedTuple):
    """The CPUs that a host gives to guests. An empty set means that it is not reported.

    Attributes:
        features: those that a guest can get.
        accepted_features: those that libvirt lets a guest ask for, which may be more.
        own_features: those that a guest with the host's own CPU is known to have.
    """

    models: frozenset[str] = frozenset()
    features: frozenset[str] = frozenset()
    accepted_features: frozenset[str] = frozenset()
    own_features: frozenset[str] = frozenset()

    def lack(self, cpu: Cpu) -> str:
        """Return a message that names the missing model or features, or "" if none is missing."""
        if cpu.model and self.models and cpu.model not in self.models:
            return f"No CPU model {cpu.model}"
        if self.features and (missing := sorted(cpu.features - self.accepted_features)):
            more = ",..." if len(missing) > _FEATURES_SHOWN else ""
            return f"No CPU feature {','.join(missing[:_FEATURES_SHOWN])}{more}"
        return ""


def offer(host: Host) -> Offer:
    """Return the x86 CPU models and features that a host reports for its guests."""
    read = host.template.get
    if read("ARCH") == ARM:
        return Offer()
    if host.vm_mad == EMULATOR:  # its physical CPU does not matter
        return _parse_offer(read("KVM_CPU_MODELS"), read("GUEST_CPU_FEATURES"), "", "")
    names = ("KVM_CPU_MODELS", "GUEST_CPU_FEATURES", "KVM_CPU_MODEL", "KVM_CPU_FEATURES")
    return _parse_offer(*map(read, names))


def boot_refusals(call: Call, vm: Vm) -> Callable[[Host], str]:
    """Return a function that names what a host's CPU lacks for the VM's next boot, or gives ""."""
    home = vm.current_history.hid if vm.lifecycle_state.is_on_host else None
    lacks: dict[Hashable, str] = {}

    def refusal(host: Host) -> str:
        """Return what the host lacks, or "". It is computed once for each kind of host."""
        if not any(offer(host)):
            return ""
        is_home = host.oid == home
        if (key := (kind(host), is_home)) not in lacks:
            lacks[key] = _lack_at_boot(call, vm, host, is_home=is_home)
        return lacks[key]

    return refusal


def kind(host: Host) -> Hashable:
    """Return a key that is equal for hosts with the same CPU, hypervisor and relevant defaults."""
    template = host.template
    defaults = (
        (name, template.get(name), *(template.vector(name) or {}).items())
        for name in ("CPU_MODEL", "EMULATOR", "OS", "RAW")
        if name in template
    )
    return offer(host), host.cluster_id, host.vm_mad, *defaults


def of_last_boot(call: Call, vm: Vm) -> Cpu:
    """Return the CPU that the memory of a deployed VM's guest needs.

    A guest without a recorded CPU, such as an imported one, counts as booted on its last host.
    """
    recorded = hardware.section(vm, "OS").get(hardware.BOOTED_CPU)
    return Cpu.parse(recorded) if recorded else at_home(call, vm)


def at_home(call: Call, vm: Vm, wanted: Cpu | None = None) -> Cpu:
    """Return the CPU that a boot on the VM's last host gets, as far as that host reports it.

    ``wanted`` replaces the CPU that the VM asks for.
    """
    home = call.peek(Host, vm.current_history.hid)
    if home is None or not any(offered := offer(home)):
        return Cpu()
    cpu = _wanted(call, vm, home) if wanted is None else wanted
    if cpu.model not in offered.models:
        cpu = cpu.as_features()
    return Cpu(cpu.model, cpu.features & offered.features)


def of_host(call: Call, vm: Vm) -> Cpu:
    """Return the CPU of a guest to which the VM's last host has passed its own through."""
    home = call.peek(Host, vm.current_history.hid)
    if home is None:
        return Cpu()
    # Unless RAW XML describes the CPU, the VM's flags add and remove features.
    wanted = _wanted(call, vm, home)
    return wanted if wanted.features and not wanted.model else Cpu("", offer(home).own_features)


def mode(call: Call, vm: Vm, host: Host) -> str:
    """Return the CPU mode or model that the VM asks for on a host, also through RAW XML."""
    if match := _RAW_MODE.search(_raw(vm, Defaults(call, vm, host))):
        return match[1]
    return cpu_settings.resolve(call, vm, host, is_kvm=host.vm_mad == "kvm")[0]


def _lack_at_boot(call: Call, vm: Vm, host: Host, *, is_home: bool) -> str:
    """Return a message about the CPU model or features that a host lacks for a boot, or "".

    ``is_home`` says that the VM is on that host. Two kinds of host may boot a model that they do
    not list: an emulator, and a host with all the model's instruction sets. These are refused only
    if another host of their cluster, with the same hypervisor, lacks nothing.
    """
    offered = offer(host)
    cpu = _wanted(call, vm, host)
    if not offered.lack(cpu):
        return ""
    if _boots_although_unlisted(call, vm, cpu.model):
        cpu = Cpu() if is_home else cpu.as_features()
    may_boot = host.vm_mad == EMULATOR or _has_instructions(offered, cpu)
    if may_boot and all(other.lack(cpu) for other in _neighbours_offers(call, host)):
        return ""
    return offered.lack(cpu)


def _wanted(call: Call, vm: Vm, host: Host) -> Cpu:
    """Return the CPU that the VM asks for on a host, with the defaults that apply there."""
    vm = as_deployed(call, vm, host)
    defaults = Defaults(call, vm, host)
    if hardware.is_arm(vm) or _RAW_CPU.search(_raw(vm, defaults)):
        return Cpu()
    model, flags = cpu_settings.resolve(call, vm, host, is_kvm=host.vm_mad == "kvm")
    removed = {_canonical(name) for name, is_required in flags.items() if not is_required}
    cpu = Cpu.named(model, *flags)
    if model in CPU_MODES.words:
        cpu = Cpu("", cpu.features | offer(host).own_features)
    elif removed or model == "qemu64" or vm.spec.get("EMULATOR") or defaults.single("EMULATOR"):
        # The list of models does not decide: a removed feature may be the one that the host lacks,
        # Intel hosts may omit QEMU's default model, and another emulator has other models.
        cpu = cpu.as_features()
    return Cpu(cpu.model, cpu.features - removed)


def _raw(vm: Vm, defaults: Defaults) -> str:
    """Return the VM's RAW XML, followed by the default one, which it overrides."""
    return hardware.effective(vm, "RAW").get("DATA", "") + defaults.single("RAW")


def _boots_although_unlisted(call: Call, vm: Vm, model: str) -> bool:
    """Return True if the VM may have booted with ``model`` on its last host, which omits it.

    libvirt calls a model unusable if QEMU misses any of its features, but checks fewer at a boot.
    """
    home = call.peek(Host, vm.current_history.hid) if vm.record else None
    if home is None or not offer(home).lack(Cpu(model)):
        return False
    return not of_last_boot(call, vm).model


def _has_instructions(offered: Offer, cpu: Cpu) -> bool:
    """Return True if the model is a known one, and the offer has its instructions and features."""
    is_known = bool(cpu_models.instruction_sets(cpu.model))
    return is_known and cpu.as_features().features <= offered.accepted_features


def _neighbours_offers(call: Call, host: Host) -> set[Offer]:
    """Return the distinct offers with models of the hosts with this cluster and hypervisor."""
    hosts = (call.peek(Host, oid) for oid in sorted(call.view(Cluster, host.cluster_id).hosts))
    offers = (offer(other) for other in hosts if other and other.vm_mad == host.vm_mad)
    return {offered for offered in offers if offered.models}


@lru_cache(maxsize=64)
def _parse_offer(models: str, features: str, physical_model: str, physical_features: str) -> Offer:
    """Build an ``Offer`` from a host's lists for guests, and the attributes of its physical CPU.

    Without ``features``, they are derived from the physical ones, which may omit those of a model.
    """
    names = frozenset(f"{models} {physical_model}".split())
    for_guests = _parse_features(features)
    # Only newer versions of libvirt name the details of nesting.
    own = frozenset(name for name in for_guests if not name.startswith("vmx-"))
    if physical_features and not features:
        implied = map(cpu_models.instruction_sets, names)
        for_guests = _parse_features(f"{physical_features},{_ADDED_BY_KVM}").union(*implied)
        own = for_guests & cpu_models.INSTRUCTION_SETS
    accepted = for_guests | _parse_features(physical_features)
    return Offer(names if models else frozenset(), for_guests, accepted, own)


def _parse_features(text: str) -> frozenset[str]:
    """Return the canonical names in a list that commas or spaces separate."""
    return frozenset(map(_canonical, text.replace(",", " ").split()))


def _canonical(feature: str) -> str:
    """Return one spelling for the names that libvirt, QEMU and Linux have for a feature."""
    name = feature.lower().replace("_", "-")
    return _ALIASES.get(name, name)
