"""Clocks, leadership transfers, and what a leader does when its disk does not."""

from proof.mutants.faults import ELECTIONS, GROUP_COMMIT, NODE, REPLICATION, ROLE_CHANGES
from proof.mutants.mutant import Edit, Mutant

_BY_TIME_OF_DAY = "runtime = __import__('dataclasses').replace(runtime, now=runtime.wall)"

MUTANTS = (
    Mutant(
        "timers-follow-the-time-of-day",
        "Setting a clock neither causes nor prevents an election.",
        (Edit(NODE, "runtime = runtime or Runtime()", _BY_TIME_OF_DAY),),
        defect="N6",
    ),
    Mutant(
        "transfer-hindered-by-voters",
        "A leadership transfer costs no election timeout.",
        (
            Edit(
                ELECTIONS,
                "state.is_bound(now) and not request.transfer and",
                "state.is_bound(now) and",
            ),
        ),
    ),
    Mutant(
        "transfer-to-a-lagging-server",
        "A successor has the leader's whole log before it is told to campaign.",
        (
            Edit(
                REPLICATION,
                "if progress is not None and progress.match == state.log.last_index:",
                "if progress is not None:",
            ),
        ),
        scenario="successor-behind",
    ),
    Mutant(
        "transfer-never-aborted",
        "A leader resumes when its transfer times out.",
        (Edit(REPLICATION, "now >= leadership.transfer.deadline", "now >= NEVER"),),
    ),
    Mutant(
        "leader-stays-without-its-disk",
        "A leader whose disk cannot be written leads no more.",
        (
            Edit(
                ROLE_CHANGES,
                "        core = self._replica.core\n        if core.leadership is not None:\n"
                "            successor",
                "        core = self._replica.core\n        return\n        if False:\n"
                "            successor",
            ),
        ),
        defect="N14",
    ),
    Mutant(
        "leader-stays-behind-a-stuck-purge",
        "A purge that hangs with the disk is noticed like a write that does.",
        (Edit(GROUP_COMMIT, "limit=count), syncs=1", "limit=count), syncs=NEVER"),),
    ),
)
