"""A guest has the size and the settings that its VM shows, and never more than is booked."""

from proof.mutants.faults import OPERATIONS
from proof.mutants.mutant import Edit, Mutant

_RESIZE = f"{OPERATIONS}.resize"

MUTANTS = (
    Mutant(
        "smaller-size-booked-at-once",
        "Capacity is freed only after the guest has shrunk.",
        (Edit(_RESIZE, "self.new.at_least(self.old)", "self.new"),),
        runs="resize-down",
    ),
    Mutant(
        "failed-resize-not-reverted",
        "A guest gives back what a failed resize has added.",
        (Edit(_RESIZE, "_work(run, self.new, self.old)", "_work(run, self.old, self.old)"),),
        runs="resize-fails",
    ),
    Mutant(
        "new-context-not-inserted",
        "A running guest gets its new context.",
        (Edit(f"{OPERATIONS}.updateconf", "return self.context", "return COMMIT"),),
        runs="updateconf",
    ),
    Mutant(
        "interrupted-limit-not-reverted",
        "A NIC has the limits that its VM shows.",
        (Edit(f"{OPERATIONS}.nic_update", "dict(self._nic(run))", "self.limits"),),
        runs="nic-update-interrupted",
    ),
)
