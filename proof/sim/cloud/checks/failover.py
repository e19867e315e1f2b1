"""A guest with a policy runs again, and a healed host leaves its fence."""

from proof.sim.cloud.evidence import Evidence, Findings


def at_rest(evidence: Evidence) -> Findings:
    for oid, leftovers in evidence.tables.leftovers.items():
        if leftovers:
            yield "no placement is left over", f"VM {oid} has {leftovers}"
    for vm in evidence.tables.live_vms:
        requests = evidence.requests[vm.name]
        is_wanted = requests.policy and requests.goal == "RUNNING" and not requests.has_stopped
        has_verdict = requests.count("recover-success", "recover-failure")
        if is_wanted and vm.state == "POWEROFF" and not has_verdict:
            yield "a guest that is lost with its host restarts", f"{vm} after {requests.calls}"
