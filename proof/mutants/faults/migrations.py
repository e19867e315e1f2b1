"""Migration: a guest runs in one place, and its newest memory and disks are the ones kept."""

from proof.mutants.faults import OPERATIONS, RUN, TEARDOWN
from proof.mutants.mutant import Edit, Mutant

_SOURCE, _TARGET = "oned.agent.migration.source", "oned.agent.migration.target"

MUTANTS = (
    Mutant(
        "handover-not-recorded",
        "A guest runs on its target only after the source has recorded the handover.",
        (Edit(_SOURCE, "await self._handover.commit()", "pass"),),
        runs="live-migrate/source-lost",
    ),
    Mutant(
        "exit-taken-for-arrival",
        "A guest that crashes during its migration has not moved.",
        (Edit(_SOURCE, "await peer.has_arrived(self._uuid)", "True"),),
        runs="live-migrate/guest-crashes",
    ),
    Mutant(
        "handover-forgotten",
        "A source that has handed its guest over says so.",
        (Edit(_SOURCE, "if await self._handover.is_committed():", "if False:"),),
        runs="live-migrate",
    ),
    Mutant(
        "source-stays-paused",
        "A guest continues on its source when the migration fails in its last pass.",
        (Edit(_SOURCE, "== IN_TRANSIT:", '== "":'),),
        runs="live-migrate:shared/libvirt-restarts",
    ),
    Mutant(
        "target-stays-paused",
        "The target resumes a guest that its source could not resume.",
        (Edit(_TARGET, "if state == ARRIVED:", "if False:"),),
        runs="live-migrate:shared/link-cut",
    ),
    Mutant(
        "migration-never-given-up",
        "A migration that does not converge is aborted.",
        (Edit(_SOURCE, "judge.check(progress, clock())", "pass"),),
        runs="live-migrate-busy",
    ),
    Mutant(
        "verdict-moves-a-vm",
        "Only a guest that runs on the target lets recover skip the source.",
        (Edit(f"{OPERATIONS}.live_migrate", "if _has_moved(result) else", "if True else"),),
        runs="live-migrate-probed-early",
    ),
    Mutant(
        "failed-copy-moves-a-vm",
        "A VM changes its home only when the target has all its disks.",
        (
            Edit(
                f"{OPERATIONS}.migrate",
                '!= "done":\n            _explain(run, "copy',
                '== "":\n            _explain(run, "copy',
            ),
        ),
        runs="migrate-failed-copy",
    ),
    Mutant(
        "source-keeps-its-epoch",
        "After a failed start on the target, the source can use shared storage again.",
        (Edit(f"{OPERATIONS}.migrate", "loading.renew_home(run)", "pass"),),
        runs="migrate-failed-load:shared",
    ),
    Mutant(
        "guest-boots-before-the-handover",
        "A guest writes nothing on its target while it may still return to its source.",
        (Edit("oned.resources.vms.steps.loading", '"is_paused": True', '"is_paused": False'),),
        runs="migrate-poweroff",
    ),
    Mutant(
        "source-not-awaited",
        "A placement ends only when its host has confirmed that.",
        (Edit(RUN, "        if works:", "        if False:"),),
        runs="live-migrate",
    ),
    Mutant(
        "target-not-torn-down",
        "Deleting a migrating VM cleans up both hosts.",
        (Edit(TEARDOWN, "if self.role is roles[-1]:", "if True:"),),
        runs="live-migrate-deleted",
    ),
    Mutant(
        "target-discarded-under-the-old-epoch",
        "An order has the epoch of the placement that it is about.",
        (Edit("oned.resources.vms.steps.migration.move", ", on=lambda self: self._spare", ""),),
        runs="live-migrate-disks-recalled:shared",
    ),
    Mutant(
        "target-not-booked",
        "A migrating VM has capacity on both hosts.",
        (
            Edit(
                "oned.resources.vms.lifecycle.placements",
                "in side if not placement.is_stored}",
                "in side if placement.role == Role.HOME}",
            ),
        ),
        runs="live-migrate",
    ),
    Mutant(
        "restarted-from-the-copy-that-it-left",
        "A guest that may have switched to a host's own disk waits for that host.",
        (
            Edit(
                f"{OPERATIONS}.live_migrate",
                "return is_open and orders.has_two_copies(run)",
                "return False",
            ),
        ),
        runs="move-to-local-live-same-host:mixed/host-fenced",
    ),
    Mutant(
        "checkpoint-outlives-the-restore",
        "A guest never continues from memory that is older than its disks.",
        (
            Edit(
                "oned.agent.actions.checkpoint",
                "    await disks.delete(attempt, path)\n    await attempt.check()",
                "    await attempt.check()",
            ),
        ),
        runs="restore/power-lost",
        rule="a guest's counter never goes back",
    ),
)
