"""No guest runs without its firewall rules, and in the end it has the current ones."""

from collections.abc import Iterator, Mapping

from proof.sim.cloud.domain import target_of
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.tables import Vm

_CURRENT = "a guest gets its current rules"


def after_entry(evidence: Evidence) -> Findings:
    for vm, host, nic in _plugged(evidence):
        if _is_on_switch(nic):  # There, a guest whose flows are lost is cut off.
            is_covered = nic["TARGET"] in host.switch.patched or _is_being_filtered(vm, nic)
        else:
            is_covered = bool(host.ruleset and nic["TARGET"] in host.ruleset["ports"])
        if _is_filtered(nic) and not is_covered:
            yield "no guest runs without its rules", f"{nic['TARGET']} on {host.name}"


def unfinished(evidence: Evidence) -> Findings:
    for vm, host, nic in _plugged(evidence):
        if host.name != vm.host or evidence.requests[vm.name].is_forgotten:
            continue
        port = host.switch.port(tap := nic["TARGET"]) or (
            host.ruleset["ports"].get(tap) if host.ruleset else None
        )
        if not _is_filtered(nic):
            if tap in host.switch.patched:
                yield _CURRENT, f"{vm} is still filtered"
        elif port is None:
            yield _CURRENT, f"{vm} is cut off"
        else:
            if ",".join(port["groups"]) != nic.get("SECURITY_GROUPS", ""):
                yield _CURRENT, f"{vm} has the groups {port['groups']}"
            aliases = {it["IP"] for it in vm.aliases if it["PARENT_ID"] == nic["NIC_ID"]}
            ips = {ip for ip in port["ips"] if "." in ip}
            if nic.get("FILTER_IP_SPOOFING") == "YES" and ips != {nic["IP"], *aliases}:
                yield _CURRENT, f"{vm} may use {port['ips']}"


def _is_on_switch(nic: Mapping[str, str]) -> bool:
    return nic["VN_MAD"].startswith("ovswitch")


def _is_filtered(nic: Mapping[str, str]) -> bool:
    return nic.get("OVS_FILTERING") == "YES" if _is_on_switch(nic) else nic["VN_MAD"] != "bridge"


def _is_being_filtered(vm: Vm, nic: Mapping[str, str]) -> bool:
    """Whether an update of its network may have turned filtering on after the guest started."""
    return int(nic.get("NETWORK_VERSION", 0)) > 1 and vm.state != "RUNNING"


def _plugged(evidence: Evidence) -> Iterator[tuple[Vm, Hypervisor, Mapping[str, str]]]:
    for vm, host, domain in evidence.domains():
        for nic in vm.nics if host.is_running(domain) else ():
            if nic["TARGET"] in map(target_of, domain.devices):
                yield vm, host, nic
