"""No operation changes what it was not aimed at, and no copy of a VM has a wider firewall."""

from proof.mutants.mutant import SERIES, Edit, Mutant

MUTANTS = (
    Mutant(
        "restore-by-disk-id-alone",
        "A restore leaves a disk alone that only has the ID of a saved one.",
        (Edit("oned.resources.vms.backups.contents", "saved.get(number) != identity", "False"),),
        runs=SERIES,
    ),
    Mutant(
        "keep-last-without-rights",
        "KEEP_LAST deletes only what its users may delete.",
        (Edit("oned.resources.vms.backups.transfer", "for user in users):", "for user in ()):"),),
        runs=SERIES,
    ),
    Mutant(
        "copy-gets-the-networks-groups",
        "The copy of a VM has no security group that was detached from it.",
        (
            Edit(
                "oned.resources.vms.network.nic_groups",
                "ids = own if instead else",
                "ids = own if False else",
            ),
        ),
        runs=SERIES,
    ),
)
