"""A domain has the disks and NICs of its VM's template."""

from collections.abc import Iterator

from proof.sim.cloud.domain import attribute
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.tables import Vm


def after_entry(evidence: Evidence) -> Findings:
    for vm, present, recorded in _devices(evidence):
        if extra := present - recorded:
            yield "a guest has only its VM's devices", f"{vm} has {sorted(extra)}"


def at_rest(evidence: Evidence) -> Findings:
    for vm, present, recorded in _devices(evidence):
        if (missing := recorded - present) and not evidence.requests[vm.name].may_lack_devices:
            yield "a guest has all its VM's devices", f"{vm} lacks {sorted(missing)}"


def _devices(evidence: Evidence) -> Iterator[tuple[Vm, set[str], set[str]]]:
    for vm, host, domain in evidence.domains():
        if host.is_running(domain) and not evidence.requests[vm.name].is_forgotten:
            macs = {attribute(it, "mac", "address") for it in domain.devices.iterfind("interface")}
            recorded = {it["TARGET"] for it in vm.disks} | {it["MAC"] for it in vm.nics}
            yield vm, macs | domain.disks.keys(), recorded
