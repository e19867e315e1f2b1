"""Scenarios that expose bugs which random faults hardly ever reach.

Each runs on a healed zone while the rules are checked, and the zone must converge afterwards. Most
come from the papers, or from a mutant (``proof.mutants``) that survived.
"""

from collections.abc import Callable

from proof.sim.scenarios import (
    basics,
    histories,
    leases,
    logs,
    members,
    reads,
    repetitions,
    snapshots,
    strangers,
)
from proof.sim.trial import Trial

SCENARIOS: dict[str, Callable[[Trial], None]] = {
    **basics.SCENARIOS,
    **histories.SCENARIOS,
    **leases.SCENARIOS,
    **logs.SCENARIOS,
    **members.SCENARIOS,
    **reads.SCENARIOS,
    **repetitions.SCENARIOS,
    **snapshots.SCENARIOS,
    **strangers.SCENARIOS,
}
