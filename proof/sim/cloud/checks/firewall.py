"""No guest runs without its firewall rules, and in the end it has the current ones."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from proof.sim.cloud.domain import target_of
from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.tables import Vm


def after_entry(evidence: Evidence) -> Findings:
    for _, host, nic in _filtered(evidence):
        if not host.ruleset or nic["TARGET"] not in host.ruleset["ports"]:
            yield "no guest runs without its rules", f"{nic['TARGET']} on {host.name}"


def unfinished(evidence: Evidence) -> Findings:
    for vm, host, nic in _filtered(evidence):
        if host.ruleset and host.name == vm.host and not evidence.requests[vm.name].is_forgotten:
            port = host.ruleset["ports"][nic["TARGET"]]
            if ",".join(port["groups"]) != nic.get("SECURITY_GROUPS", ""):
                yield "a guest gets its current rules", f"{vm} has the groups {port['groups']}"
            aliases = {it["IP"] for it in vm.aliases if it["PARENT_ID"] == nic["NIC_ID"]}
            ips = {ip for ip in port["ips"] if "." in ip}
            if "FILTER_IP_SPOOFING" in nic and ips != {nic["IP"], *aliases}:
                yield "a guest gets its current rules", f"{vm} may use {port['ips']}"


def _filtered(evidence: Evidence) -> Iterator[tuple[Vm, Hypervisor, Mapping[str, str]]]:
    for vm, host, domain in evidence.domains():
        for nic in vm.nics if host.is_running(domain) else ():
            if nic["VN_MAD"] != "bridge" and nic["TARGET"] in map(target_of, domain.devices):
                yield vm, host, nic
