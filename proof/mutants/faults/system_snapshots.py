"""A guest's memory stays out of images."""

from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "memory-stays-in-the-image",
        "System snapshots are deleted from a persistent disk before its image is released.",
        (Edit("oned.agent.storage.files.internal_snapshots", "if name in names:", "if False:"),),
        runs="snapshots-purged",
    ),
)
