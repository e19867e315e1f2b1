"""A guest is on its network's VXLAN and on no other, with that network's bandwidth limit."""

from proof.sim.cloud.domain import attribute
from proof.sim.cloud.evidence import Evidence, Findings

_RULE = "a guest has its network's settings"


def unfinished(evidence: Evidence) -> Findings:
    for oid, status in evidence.tables.network_updates:
        vm = evidence.tables.vms[int(oid or 0)]
        if status != "ERROR" and vm.state in ("RUNNING", "POWEROFF", "SUSPENDED", "DONE"):
            yield "a network update reaches every VM", f"{vm} is {status!s}"


def at_rest(evidence: Evidence) -> Findings:
    for vm, host, domain in evidence.domains():
        if vm.state != "RUNNING" or host.name != vm.host:
            continue
        for nic in (each for each in vm.nics if each.get("VN_MAD") == "vxlan"):
            network, links = evidence.tables.networks[int(nic["NETWORK_ID"])], host.interfaces()
            ports = [name for name, it in links.items() if it.master == nic["BRIDGE"] and it.is_up]
            found = {it for it in ports if it == nic["TARGET"] or links[it].kind != "tap"}
            if found != {nic["TARGET"], f"eth0.{network.findtext('VLAN_ID')}"}:
                yield _RULE, f"the bridge of {vm} has {ports}"
            limit = attribute(domain.device(nic["TARGET"]), "bandwidth/inbound", "average")
            if limit != network.findtext("TEMPLATE/INBOUND_AVG_BW", ""):
                yield _RULE, f"{vm} has the limit {limit!r}"
