"""Tries *sample VMs*, small ones with one feature each, for the check of a host.

The scheduler's own tests tell which samples a host does not get. The domains of the others are
given to its libvirt, which must accept them.
"""

from collections.abc import Iterator

from oned.agent.protocol import requirements, versions
from oned.agent.protocol.checks import Trial
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.resources.hosts.model import Host
from oned.resources.vms import domain, software
from oned.resources.vms.machine import defaults, hardware
from oned.resources.vms.model import Vm
from oned.template import Template

_SAMPLES = {
    "the default settings": "GRAPHICS = [TYPE = VNC]",
    "UEFI": "OS = [FIRMWARE = UEFI]",
    "Secure Boot": "OS = [FIRMWARE = UEFI, FIRMWARE_SECURE = YES]",
    "a TPM": "TPM = [MODEL = tpm-tis]",
    "SPICE": "GRAPHICS = [TYPE = SPICE]",
    "QXL": "VIDEO = [TYPE = qxl]",
    "Hyper-V enlightenments": "FEATURES = [HYPERV = YES]",
    "the CPU model host-passthrough": "CPU_MODEL = [MODEL = host-passthrough]",
}
"""By their feature. The first has none: if libvirt refuses it, the others are not tried."""


def limits(call: Call, host: Host) -> list[str]:
    """Return a line, with the reason, for each feature or operation that the host lacks."""
    version = software.libvirt_version(host)
    lines = [it.refusal for it in versions.OPERATIONS if version and version < it.libvirt]
    if reason := host.template.get(requirements.GATEWAYS).partition("NO: ")[2]:
        lines.append(f"It gets no gateways: {reason}")
    return lines + [
        f"It gets no VMs with {feature}: {lack}"
        for feature, vm in _samples(call, host)
        if (lack := software.refusals(vm, call)(host))
    ]


def trials(call: Call, host: Host) -> list[Trial]:
    """Return the domain of each sample that the scheduler would place on the host."""
    return [
        Trial(
            name=feature,
            xml=domain.trial_xml(call, vm, host),
            validate=domain.needs_validation(call, vm, host),
        )
        for feature, vm in _samples(call, host)
        if not software.refusals(vm, call)(host)
    ]


def _samples(call: Call, host: Host) -> Iterator[tuple[str, Vm]]:
    """Yield (feature, VM) with the defaults for ``host``, unless these rule the feature out."""
    for feature, text in _SAMPLES.items():
        vm = Vm(oid=0, name="trial", stime=0, template=Template.parse(f"CPU=1 MEMORY=128 {text}"))
        hardware.resolve(vm, "trial")
        hardware.prefer_q35(vm)
        vm = defaults.as_deployed(call, vm, host)
        try:
            domain.check(call, vm)
        except Failure:
            continue
        yield feature, vm
