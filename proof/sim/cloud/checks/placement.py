"""VM groups know where their VMs are, and every plan comes to an end."""

from proof.sim.cloud.evidence import Evidence, Findings

_REQUESTED, _APPLYING = -1, 1


def after_entry(evidence: Evidence) -> Findings:
    tables = evidence.tables
    ids = {host.findtext("NAME"): oid for oid, host in tables.hosts.items()}
    expected = []
    for vm in tables.live_vms:
        if vm.xml.find("TEMPLATE/VMGROUP") is not None:
            hosts = {it.role: ids[it.host] for it in tables.placements[vm.oid] if not it.is_stored}
            expected.append((vm.oid, hosts.get("home", -1), hosts.get("target", -1)))
    if tables.members != expected:
        yield "a VM group follows its VMs", f"it has {tables.members}, not {expected}"


def unfinished(evidence: Evidence) -> Findings:
    for cluster, state in evidence.tables.plans:
        if state in (_REQUESTED, _APPLYING):
            yield "every plan ends", f"that of cluster {cluster!r} is in state {state!r}"
