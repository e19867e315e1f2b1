"""Fencing: nothing starts elsewhere without it, and it harms no host that is in service."""

from proof.mutants.faults import ENGINE
from proof.mutants.mutant import Edit, Mutant

_PHASES, _JOBS = "oned.resources.reactions.fencing.phases", "oned.resources.reactions.fencing.jobs"
_TEST = "tests/oned/resources/reactions/test_fencing.py::test"

MUTANTS = (
    Mutant(
        "restart-before-the-fence",
        "A host counts as fenced only after its fence agent has succeeded.",
        (Edit("oned.resources.hosts.fences", " and self.is_done", ""),),
        runs="fence:shared",
    ),
    Mutant(
        "return-with-an-open-fence-order",
        "A host returns to service only when no fence order can act.",
        (Edit(_PHASES, " and not any(job.has_orders for job in fence.jobs)", ""),),
        runs="fence-withdrawn:shared",
    ),
    Mutant(
        "fenced-host-gets-orders",
        "A host that counts as off gets no work.",
        (Edit(_PHASES, "return phase is None or", "return True or"),),
        runs=f"{_TEST}_a_fenced_host_gets_no_work_and_a_returning_one_loses_no_vm",
    ),
    Mutant(
        "leader-trusts-its-network",
        "No host is fenced when most of a cluster falls silent together.",
        (
            Edit(
                "oned.resources.reactions.fencing.silence",
                " and not self.is_suspended(cluster, now)",
                "",
            ),
        ),
        runs=f"{_TEST}_no_host_is_fenced_when_most_fall_silent_together",
    ),
    Mutant(
        "unblocked-before-the-release",
        "A host leaves the blocklist only after its old domains are gone.",
        (Edit(_PHASES, " and returning.is_released(draft, host)", ""),),
        runs=f"{_TEST}_the_blocklist_stays_until_the_old_domains_are_gone",
    ),
    Mutant(
        "blocklist-counts-for-files",
        "The blocklist fences only VMs whose writable disks are all on Ceph.",
        (Edit("oned.resources.vms.ha.policy", " and blocklist.covers(call, vm)", ""),),
        runs=f"{_TEST}_the_blocklist_stays_until_the_old_domains_are_gone",
    ),
    Mutant(
        "late-unblock",
        "A new blocklist entry waits until no removal can act.",
        (Edit(_JOBS, " or job.must_drain:", ":"),),
        runs=f"{_TEST}_a_late_removal_cannot_undo_a_new_blocklist_entry",
    ),
    Mutant(
        "guest-forgotten-after-an-operation",
        "A guest that was lost during an operation boots when that ends.",
        (Edit(ENGINE, "restarts = run.current.restarts_guest", "restarts = 0"),),
        runs="fence-migration-source:shared",
    ),
)
