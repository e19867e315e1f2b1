"""Where guests run."""

from proof.sim.cloud.declarations import BOOT_FAILURES
from proof.sim.cloud.evidence import Evidence, Findings

_OFF = ("POWEROFF", "SUSPENDED", "STOPPED", "UNDEPLOYED", *BOOT_FAILURES)


def after_entry(evidence: Evidence) -> Findings:
    tables = evidence.tables
    running = [vm.oid for vm, host, domain in evidence.domains() if host.is_running(domain)]
    for vm, host, domain in evidence.domains():
        if running.count(vm.oid) > 1:
            yield "no VM runs twice", str(vm)
        if evidence.requests[vm.name].is_forgotten:
            continue
        roles = {it.role for it in tables.placements[vm.oid] if it.host == host.name}
        if host.is_running(domain) and (vm.state in _OFF or not roles & {"home", "target"}):
            yield "a VM runs only where the tables say", f"{vm} runs on {host.name}"
        if not roles:
            yield "a domain has a placement", f"{vm} has a domain on {host.name}"


def at_rest(evidence: Evidence) -> Findings:
    for vm, host, domain in evidence.domains():
        if not host.is_running(domain) and not evidence.requests[vm.name].may_stay_paused:
            yield "no guest stays paused", f"{vm} is {host.halted[domain.uuid]} on {host.name}"
