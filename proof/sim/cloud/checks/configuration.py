"""A domain has the size, bandwidth limits and context of its VM's template."""

from collections.abc import Iterator

from proof.sim.cloud.domain import Domain, attribute
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.tables import Vm


def after_entry(evidence: Evidence) -> Findings:
    for vm, _, domain in _guests(evidence):
        if any(has > booked for has, booked in zip(domain.size, _size(vm), strict=True)):
            yield "a guest is no larger than its VM", f"{vm} has {domain.size}"


def at_rest(evidence: Evidence) -> Findings:
    for vm, host, domain in _guests(evidence):
        requests = evidence.requests[vm.name]
        if requests.may_abort:
            continue
        limits = {nic["MAC"]: nic.get("INBOUND_AVG_BW", "") for nic in vm.nics}
        was_saved = requests.count("suspend", "stop")  # a checkpoint keeps the limits that it has
        for nic in () if was_saved else domain.devices.iterfind("interface"):
            found = attribute(nic, "bandwidth/inbound", "average")
            if found != limits.get(attribute(nic, "mac", "address")):
                yield "a guest has its VM's settings", f"{vm} has the limit {found!r}"
        if requests.count("recover-success", "recover-failure"):
            continue
        if domain.size != _size(vm):
            yield "a guest has its VM's settings", f"{vm} has {domain.size}"
        cd = host.files.read(attribute(domain.devices, "disk[@device='cdrom']/source", "file"))
        for item in vm.xml.iterfind("TEMPLATE/CONTEXT/*"):
            if item.tag.endswith("_VLAN_ID") and (requests.is_network_changed or was_saved):
                continue  # The host tags the frames, so only a boot brings a CD with the new VLAN.
            quoted = (item.text or "").replace("'", "'\\''")
            if not isinstance(cd, bytes) or f"{item.tag}='{quoted}'".encode() not in cd:
                yield "a guest has its VM's settings", f"{vm} lacks {item.tag} in its context"


def _size(vm: Vm) -> tuple[int, int]:
    return int(vm.xml.findtext("TEMPLATE/VCPU", 1)), vm.memory_mb


def _guests(evidence: Evidence) -> Iterator[tuple[Vm, Hypervisor, Domain]]:
    for vm, host, domain in evidence.domains():
        if host.name == vm.host and not evidence.requests[vm.name].is_forgotten:
            yield vm, host, domain
