"""Suspending a guest, and resuming it."""

from proof.sim.cloud.declarations import Case, Verb

VERBS = {"suspend": Verb(("RUNNING",), "SUSPENDED")}
FAILURE_STATES = {
    "checkpoint": (
        "RUNNING",
        "SUSPENDED",
        "POWEROFF",
        "BOOT_MIGRATE_FAILURE",
        "BOOT_STOPPED_FAILURE",
    )
}
CASES = {
    "suspend": Case("create", "suspend", ("guest-crashes",)),
    "suspend-fails": Case("create failing-copies", "suspend @inspect"),
    "restore": Case("create suspend", "resume", ("guest-crashes",)),
    "restore-interrupted": Case("create suspend", "resume recover-failure @inspect"),
    "discard-suspended": Case("create suspend", "poweroff-hard"),
    "terminate-suspended": Case("create suspend", "terminate"),
}
