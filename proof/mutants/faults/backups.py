"""A backup that the zone lists can be restored."""

from proof.mutants.mutant import Edit, Mutant

MUTANTS = (
    Mutant(
        "backup-not-synced",
        "A backup is durable before the zone lists it.",
        (
            Edit(
                "oned.agent.backups.transfer",
                "await attempt.interruptible(archive.sync())\n    await attempt.check()",
                "await attempt.check()",
            ),
        ),
        runs="backup/agent-killed",
    ),
    Mutant(
        "increment-without-its-checkpoint",
        "An increment has the changes since its parent, and no others.",
        (
            Edit(
                "oned.agent.backups.instant",
                "start_job(open_files, since, name,",
                'start_job(open_files, "", name,',
            ),
        ),
        runs="backup-increment/agent-killed",
    ),
)
