"""An update of a network reaches every guest, and leaves none on the old VLAN."""

from proof.mutants.faults import OPERATIONS
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "old-uplink-stays",
        "A bridge never joins two VLANs.",
        (Edit("oned.agent.network.segment", "self._drop(outdated)", "self._drop(())"),),
        runs="network-update",
    ),
    Mutant(
        "second-network-update-lost",
        "A VM stays outdated if its network changes during its update.",
        (Edit(f"{OPERATIONS}.network_update", "mark and mark.status == UPDATING", "mark"),),
        runs="network-update-twice",
    ),
    Mutant(
        "network-update-not-resumed",
        "A new leader continues the update of a network.",
        (Edit("oned.controller.network_updater", "self._follow(*mark)", "pass"),),
        runs="network-update-migrating/leader-killed",
    ),
)
