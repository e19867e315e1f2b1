"""Affinity holds while VMs move, and plans survive a failover."""

from proof.mutants.mutant import Edit, Mutant

_VMS = "oned.resources.vms"
_TESTS = "tests/oned/resources/vms/scheduler/test"

MUTANTS = (
    Mutant(
        "plan-not-resumed",
        "A new leader continues the open plans.",
        (Edit("oned.controller.planner", "self.follow(plan.cluster_id)", "pass"),),
        runs="plan:shared/leader-killed",
    ),
    Mutant(
        "group-misses-migration",
        "A VM group knows the target of a migration.",
        (Edit(f"{_VMS}.lifecycle.group_membership", ", target_id=target", ""),),
        runs="plan:shared",
    ),
    Mutant(
        "batch-ignores-affinity",
        "A batch has at most one VM of each group.",
        (Edit(f"{_VMS}.scheduler.scheduling", "self._groups.add(member.group_id)", "pass"),),
        runs=f"{_TESTS}_vm_groups.py::test_rules_hold_within_a_batch",
    ),
    Mutant(
        "plan-ignores-own-moves",
        "A plan does not send anti-affined VMs to the same host.",
        (Edit(f"{_VMS}.scheduler.planning", ", planned=planned", ""),),
        runs=f"{_TESTS}_cluster_plans.py::test_packing_respects_capacity_affinity_and_requirements",
    ),
)
