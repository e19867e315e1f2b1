"""A maintenance ends or says why not, does what was last asked, and moves no VM twice."""

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.tables import number

_STAGE = "TEMPLATE/MAINTENANCE_STATE"


def unfinished(evidence: Evidence) -> Findings:
    tables = evidence.tables
    for oid, host in tables.hosts.items():
        if host.findtext(_STAGE) in ("EMPTYING", "RETURNING") and oid not in tables.stuck_hosts:
            yield "a maintenance ends or says why", f"{host.findtext('NAME')} is not done"


def at_rest(evidence: Evidence) -> Findings:
    tables = evidence.tables
    stages = {host.findtext("NAME"): host.findtext(_STAGE) for host in tables.hosts.values()}
    for name, requests in evidence.requests.items():
        if not requests.maintenance or not (vm := tables.vm_named(name)):
            continue
        stage = stages[home := requests.maintained_host]
        is_home = vm.host == home
        is_right = {
            "flush": stage == "EMPTIED" and not is_home,
            "enable": stage is None and is_home,  # The cases enable only a host that is stuck.
            "bring-back": stage is None and is_home,
        }[requests.maintenance[-1]]
        if not (is_right or evidence.hosts_failed or requests.may_abort):
            yield "a maintenance has its effect", f"{vm} after {requests.maintenance}: {stage}"
        moves = number(vm.xml, "HISTORY_RECORDS/HISTORY/SEQ")
        if moves > len(requests.maintenance) and not evidence.hosts_failed:
            yield "a maintenance moves a VM once", f"{vm} after {requests.maintenance}"
