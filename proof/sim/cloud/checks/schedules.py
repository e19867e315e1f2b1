"""A scheduled action that is due runs, or says why it cannot."""

from __future__ import annotations

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.operations.schedules import LATER


def unfinished(evidence: Evidence) -> Findings:
    for oid, time, done, message in evidence.tables.schedules:
        vm = evidence.tables.vms[int(oid or 0)]
        if time != LATER and done == -1 and (vm.state == "RUNNING" or not message):
            yield "a due action runs", f"{vm} {message!s}"
