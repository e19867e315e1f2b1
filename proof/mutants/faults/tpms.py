"""A TPM's state and its emulator follow the VM."""

from proof.mutants.faults import MACHINES
from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "tpm-state-stays-behind",
        "A migration copies the TPM's state with the disks.",
        (Edit("oned.agent.migration.target", 'work.get("state_files", ())', "()"),),
        runs="tpm-migrate",
    ),
    Mutant(
        "tpm-outlives-its-placement",
        "The target of an aborted migration stops the TPM that waited for the guest.",
        (Edit(MACHINES, "await tpm.stop(attempt, machine)", "pass"),),
        runs="tpm-live-migrate:shared/link-cut",
    ),
)
