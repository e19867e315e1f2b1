"""Hyper-V enlightenments and timers, which make Windows guests faster."""

from oned.model.common.checks import is_yes
from oned.resources.settings.vm_settings import fragments
from oned.resources.vms.domain.builder import Domain
from oned.resources.vms.machine import hardware

_ENABLED = (
    *("relaxed", "vapic", "vpindex", "runtime", "synic", "stimer"),
    *("frequencies", "tlbflush", "ipi"),
)
"""They work on Intel and AMD hosts, and allow live migration."""

_OPTIONS = "".join(f'<{name} state="on"/>' for name in _ENABLED) + (
    '<spinlocks state="on" retries="8191"/>'
)
_TIMERS = (
    '<timer name="hypervclock" present="yes"/><timer name="hpet" present="no"/>'
    '<timer name="rtc" tickpolicy="catchup"/><timer name="pit" tickpolicy="delay"/>'
)


def build(domain: Domain) -> None:
    """Add the enlightenments and timers to the XML of an x86 domain with FEATURES/HYPERV."""
    vm = domain.vm
    if not is_yes(hardware.effective(vm, "FEATURES"), "HYPERV") or hardware.is_arm(vm):
        return
    for name, path, built_in in (
        ("HYPERV_OPTIONS", "features/hyperv", _OPTIONS),
        ("HYPERV_TIMERS", "clock", _TIMERS),
    ):
        own = fragments.HYPERV[name].read(vm.spec.get(name), "")
        domain.node(path).extend(fragments.parse(own or domain.defaults.single(name) or built_in))


def drop_hyperv_if_emulated(domain: Domain) -> None:
    """Remove the Hyper-V features and clock from a domain that runs without KVM.

    KVM implements the enlightenments. Without it, QEMU refuses to start with some of them.
    """
    if domain.root.get("type") == "qemu":
        for parent, path in (("features", "hyperv"), ("clock", "timer[@name='hypervclock']")):
            for node in domain.root.findall(f"{parent}/{path}"):
                domain.node(parent).remove(node)
