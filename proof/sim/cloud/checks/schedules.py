"""A scheduled action that is due runs, or says why it cannot."""

from proof.sim.clock import WALL_START
from proof.sim.cloud.evidence import Evidence, Findings

_END = WALL_START + 86_400
"""No run lasts so long."""


def unfinished(evidence: Evidence) -> Findings:
    for oid, time, done, message in evidence.tables.schedules:
        vm = evidence.tables.vms[int(oid or 0)]
        if int(time or 0) < _END and done == -1 and (vm.state == "RUNNING" or not message):
            yield "a due action runs", f"{vm} {message!s}"
