"""Shared storage: epochs, mounts and image locks."""

from proof.mutants.faults import DIRECTORIES, DISKS, MACHINES
from proof.mutants.mutant import Edit, Mutant

_SHARED = "oned.agent.storage.files.shared"
_CONTRACT = "tests/cloud/test_storage_contract.py::test_{}[simulated-shared]"
_AGENT = "tests/oned/agent/storage/test_backends.py::test_{}"

MUTANTS = (
    Mutant(
        "earlier-epoch-accepted",
        "A VM's former host neither boots it nor deletes its disks.",
        (Edit(_SHARED, "if owner > self._epoch:", "if False:"),),
        runs=_CONTRACT.format("a_former_host_can_change_nothing"),
    ),
    Mutant(
        "mount-point-used-as-datastore",
        "A missing mount is an error.",
        (
            Edit(
                "oned.agent.execution.mounts",
                "if await self.read(self.system.exists, marker, SPACE_SECONDS):",
                "if True:",
            ),
        ),
        runs=_CONTRACT.format("a_missing_mount_is_an_error"),
    ),
    Mutant(
        "locked-disk-deleted",
        "A disk or an image that a guest has open is not deleted.",
        (Edit(DISKS, "await system.facet(VOLUMES).is_in_use(path)", "False"),),
        runs=_CONTRACT.format("a_running_guest_locks_its_files"),
    ),
    Mutant(
        "takeover-during-deletion-missed",
        "The owner of a shared directory is checked again after its rename.",
        (Edit(DIRECTORIES, "await check_unused(new_name)", "pass"),),
        runs=_AGENT.format("a_takeover_just_before_a_deletion_keeps_the_disks"),
    ),
    Mutant(
        "boot-keeps-a-checkpoint",
        "Saved memory is deleted before a boot changes the disks.",
        (Edit(MACHINES, "await disks.delete(attempt, checkpoint)", "pass"),),
        runs=_AGENT.format("a_boot_discards_a_checkpoint"),
    ),
)
