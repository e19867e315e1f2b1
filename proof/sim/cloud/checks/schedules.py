"""A scheduled action that is due runs, or says why it cannot."""

from __future__ import annotations

from proof.sim.cloud.evidence import Evidence, Findings


def unfinished(evidence: Evidence) -> Findings:
    for oid, done, message in evidence.tables.schedules:
        vm = evidence.tables.vms[int(oid or 0)]
        if done == -1 and (vm.state == "RUNNING" or not message):
            yield "a due action runs", f"{vm} {message!s}"
