"""Disk sizes and snapshots: the tables follow the files, and no snapshot is left behind."""

from proof.mutants.faults import OPERATIONS
from proof.mutants.mutant import Edit, Mutant

_GUEST, _SYSTEM = "oned.agent.storage.guest", "oned.agent.actions.system_snapshots"
_CONTRACT = "tests/cloud/test_storage_contract.py::test"

MUTANTS = (
    Mutant(
        "interrupted-resize-not-inspected",
        "A disk that has grown keeps its new size in the tables.",
        (Edit(f"{OPERATIONS}.disk_resize", 'found["size_mb"] >= self.size_mb', "False"),),
        runs="disk-resize-interrupted",
    ),
    Mutant(
        "snapshot-taken-before-its-copy-ends",
        "The copy of a running disk counts only once it is in sync.",
        (Edit(_GUEST, "await attempt.pause(delay)", "break"),),
        runs="disk-snapshot-create",
    ),
    Mutant(
        "cancelled-snapshot-keeps-copying",
        "An interrupted snapshot leaves no block job or frozen guest.",
        (Edit("oned.agent.actions.disk_contents", "await guest.settle()", "pass"),),
        runs="disk-snapshot-create-interrupted",
    ),
    Mutant(
        "snapshots-not-migrated",
        "Disk snapshots move with their VM.",
        (
            Edit(
                "oned.resources.vms.steps.snapshots.records",
                "not volumes.is_in_place(disk)",
                "False",
            ),
        ),
        runs="disk-snapshots-migrate",
    ),
    Mutant(
        "snapshots-not-saved",
        "The snapshots of a persistent disk are copied back to its image.",
        (
            Edit(
                "oned.agent.storage.files.snapshot_files",
                "await copy(attempt, disk, image, kept)",
                "pass",
            ),
        ),
        runs="disk-snapshots-saved",
    ),
    Mutant(
        "discarded-snapshots-stay-listed",
        "An image does not list snapshots that were deleted with its VM.",
        (Edit("oned.resources.vms.steps.snapshots.records", "number >= first_new", "False"),),
        runs="disk-snapshots-discarded",
    ),
    Mutant(
        "saved-image-needs-its-original",
        "An image that is saved from a thin clone has no backing file.",
        (Edit("oned.agent.storage.files.content", "info.backing or info.internal", "False"),),
        runs="disk-saveas:shared",
    ),
    Mutant(
        "system-snapshot-reverted-twice",
        "A revert that may have happened is not repeated.",
        (Edit(_SYSTEM, "machines.require_not_issued(attempt)", "pass"),),
        runs="snapshot-revert/agent-killed",
    ),
    Mutant(
        "leftover-snapshot-reused",
        "A new snapshot never has the data of a former one with its ID.",
        (Edit("oned.agent.storage.files.content", 'not attempt.noted("vacated")', "False"),),
        runs=f"{_CONTRACT}_snapshots_keep_content_and_size[simulated-local-copy]",
    ),
)
