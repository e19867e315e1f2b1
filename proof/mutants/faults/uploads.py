"""Uploads and file images: no staging file is left behind, and a host fetches a VM's kernel."""

from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "cancelled-upload-keeps-its-data",
        "Deleting an image deletes the staging file of its upload.",
        (Edit("oned.resources.images.files", "uploads.staged(copying)", '""'),),
        runs="image-upload-cancelled",
    ),
    Mutant(
        "partial-upload-is-imported",
        "An upload is read only after all of it has arrived.",
        (Edit("oned.agent.actions.uploads", ')) < work["length"]:', ")) < 1:"),),
        runs="image-upload",
    ),
    Mutant(
        "kernel-stays-behind",
        "The target of a migration gets the VM's kernel.",
        (Edit("oned.agent.migration.target", "await vm_files.provide(attempt, machine)", "pass"),),
        runs="live-migrate-with-files",
    ),
)
