"""A guest keeps one TPM for life, and its emulator runs only where the VM is."""

from proof.sim.cloud.evidence import Evidence, Findings


def at_rest(evidence: Evidence) -> Findings:
    for vm, host, domain in evidence.domains():
        if domain.devices.find("tpm") is not None and domain.uuid not in host.tpms:
            yield "a guest's TPM runs", f"{vm} on {host.name}"
    for vm in evidence.tables.vms.values():
        uuid, hosts = vm.xml.findtext("TEMPLATE/OS/UUID", ""), evidence.hosts.values()
        if sum(host.blank_tpms.count(uuid) for host in hosts) > 1:
            yield "a TPM keeps its state", str(vm)
        placed = {it.host for it in evidence.tables.placements[vm.oid]}
        if left := [it.name for it in hosts if uuid in it.tpms and it.name not in placed]:
            yield "no TPM is left behind", f"{vm} has one on {left}"
