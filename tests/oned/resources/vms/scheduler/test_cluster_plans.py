"""Plans that balance or pack a cluster."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.samples import VmSample
from oned.resources.settings.cluster_plans import ACTIONS, APPLYING, DONE, ERROR, READY
from oned.resources.vms.scheduler import plans
from tests.oned.resources.support.scheduling_zone import Zone, role


@pytest.fixture
def zone(known):
    return Zone(known)


def test_balancing_keeps_the_limit_for_each_host_and_then_rests(zone):
    for _ in range(6):
        zone.deploy(cpu=0.5)
    assert len(zone.optimize("MIGRATION_THRESHOLD=1")) == 1
    zone.optimize()
    assert zone.advance_plan() == [READY] * 5
    zone.call("cluster.planexecute", 0)
    assert zone.advance_plan() == [APPLYING] * 3 + [READY] * 2
    for method in ("optimize", "planexecute"):
        with pytest.raises(Failure, match="appl"):
            zone.call(f"cluster.{method}", 0)
    while zone.run():
        zone.advance_plan()
    assert (zone.advance_plan(), sorted(zone.hosts())) == ([DONE] * 5, [0, 0, 1, 1, 2, 2])
    assert zone.optimize() == {}
    with pytest.raises(Failure, match="does not exist"):
        zone.call("cluster.plandelete", 0)


def test_balancing_by_cpu_usage(zone):
    for host, load in ((0, 9000), (0, 9000), (1, 0), (2, 5000)):
        vm, zeros = zone.deploy(host=host), dict.fromkeys(VmSample.__struct_fields__, 0)
        zone.known.observed.samples.vms[vm] = VmSample(**zeros | {"load": load})
    assert (zone.optimize(), zone.optimize("CPU_USAGE_WEIGHT=1")) == ({}, {0: 1})


@pytest.mark.parametrize(
    ("text", "cpu", "moves"),
    [
        ("", 2, {0: 2, 1: 2}),
        ("", 4, {0: 1}),
        (role("a"), 2, {0: 2}),
        ('SCHED_REQUIREMENTS="ID < 2"', 3, {0: 1}),
    ],
)
def test_packing_respects_capacity_affinity_and_requirements(zone, text, cpu, moves):
    zone.group("ROLE=[NAME=a, POLICY=ANTI_AFFINED]")
    zone.deploy(text)
    zone.deploy(text, host=1)
    zone.deploy(host=2, cpu=cpu)
    assert zone.optimize("POLICY=pack") == moves


def test_a_host_that_cannot_be_emptied_keeps_all_its_vms(zone):
    for host in (0, 0, 1, 1):
        zone.deploy(host=host)
    zone.call("vm.lock", 1, 1, False)
    assert zone.optimize("POLICY=pack") == {2: 0, 3: 0}


def test_outdated_and_failed_actions_end_in_error(zone):
    for _ in range(3):
        zone.deploy()
    assert zone.optimize("AUTOMATION=full") == {0: 1, 1: 2}
    assert zone.known.decide(plans.automated) == [0]
    zone.set("vm", 0, 'SCHED_REQUIREMENTS="ID = 0"')
    assert zone.advance_plan() == [APPLYING, ERROR, APPLYING]
    assert "skipped: It does not meet" in zone.call("vm.log", 0)
    zone.answer("receive@c", "failed", message="no bridge")
    assert (zone.advance_plan(), zone.hosts()) == ([ERROR] * 3, [0] * 3)


def test_a_deleted_plan_starts_nothing(zone):
    for _ in range(2):
        zone.deploy()
    zone.optimize("AUTOMATION=full")
    action = zone.known.decide(plans.next_action, 0)
    zone.call("cluster.plandelete", 0)
    zone.known.decide(plans.start, action)
    zone.known.decide(plans.store, 0, [action])
    assert (zone.run(), ACTIONS.find(zone.known)) == ("", [])
