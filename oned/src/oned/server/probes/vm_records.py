"""Reports VMs whose record, the copy of their definition beside their disks, is unwritable."""

from collections.abc import Mapping

from oned.fitness import problems
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model.observed import Observed
from oned.resources.problems.affected import Affected, summarize

_TEXT = "has no current record beside its disks"


class VmRecords(Probe[None]):
    name = "vm_records"

    def __init__(self, observed: Observed) -> None:
        self._unwritten = observed.unwritten_records

    def judge(self, _peers: Mapping[str, None]) -> list[Finding]:
        """Return one finding for all VMs whose records this leader cannot write; [] if none."""
        vms = [Affected(problems.VM_RECORDS, "vm", oid, _TEXT) for oid in sorted(self._unwritten)]
        return [summarize(vms)] if vms else []
