"""VM groups, and their rules in each way that the scheduler moves a VM."""

import pytest

from oned.model.calls.failures import Failure
from oned.resources.vms.scheduler import rescheduling, scheduling
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.scheduling_zone import Zone, parse, role


@pytest.fixture
def zone(known):
    return Zone(known)


APART, TOGETHER = "ROLE=[NAME=a, POLICY=anti_affined]", "ROLE=[NAME=a, POLICY=AFFINED]"
ABC = "ROLE=[NAME=a] ROLE=[NAME=b] ROLE=[NAME=c]"


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("ROLE=[POLICY=NONE]", "Missing NAME"),
        (f"{ABC} {APART}", "Role already exists"),
        ("ROLE=[NAME=a, POLICY=near]", "POLICY"),
        ("ROLE=[NAME=a, HOST_AFFINED=x]", "HOST_AFFINED"),
        (f'{ABC} AFFINED="a, x"', "are not defined"),
        (f'{ABC} AFFINED="a,b" AFFINED="b,a"', "Duplicated"),
        (f"{APART} AFFINED=a", "role policy is ANTI_AFFINED"),
        (f'{ABC} AFFINED="a,b" AFFINED="b,c" ANTI_AFFINED="a,c"', "ANTI_AFFINED rules: a c"),
    ],
)
def test_bad_groups_are_refused(zone, text, error):
    with pytest.raises(Failure, match=error):
        zone.group(text)


def test_roles_change_unless_vms_depend_on_them(zone):
    zone.group(ABC)
    zone.create(role("a"))
    zone.call("vmgroup.roledelete", 0, 1)
    zone.call("vmgroup.roleadd", 0, parse('ROLE=[NAME="<d>", VMS=7, HOST_AFFINED=""]'))
    zone.call("vmgroup.roleupdate", 0, 2, parse("ROLE=[POLICY=AFFINED]"))
    zone.set("vmgroup", 0, "LABEL=x")
    assert " ".join(zone.shown("vmgroup", 0, "//ROLE/*[text()]")) == "0 a 0 2 c AFFINED 3 <d>"
    for method, *arguments in (
        ("roledelete", 0),
        ("roleupdate", 0, parse("ROLE=[NAME=z]")),
        ("update", parse("AFFINED=a"), 1),
    ):
        with pytest.raises(Failure, match=r"has \w+ VMs"):
            zone.call(f"vmgroup.{method}", 0, *arguments)
    zone.call("vm.action", "terminate", 0)
    assert zone.shown("vmgroup", 0, "//VMS") == []


@pytest.mark.parametrize(
    ("rules", "roles", "hosts"),
    [
        (TOGETHER, "aaa", [0, 0, 0]),
        (f'{ABC} ANTI_AFFINED="a,b"', "abbb", [0, 1, 2, 1]),
        ('ROLE=[NAME=a, HOST_AFFINED="1,2", HOST_ANTI_AFFINED=1]', "aa", [2, 2]),
        ('ROLE=[NAME=a] ROLE=[NAME=b, HOST_AFFINED=1] AFFINED="a,b"', "ab", [1, 1]),
    ],
)
def test_rules_hold_within_a_batch(zone, rules, roles, hosts):
    zone.group(rules)
    assert zone.place(*map(role, roles)) == hosts


def test_the_first_affined_vm_leaves_room_for_the_others(zone):
    zone.group(TOGETHER)
    zone.set("host", 0, "RESERVED_CPU=200")
    assert zone.place(*map(role, "aaa")) == [1, 1, 1]


def test_a_running_vm_joins_and_leaves(zone):
    zone.group(APART)
    first, second = zone.deploy(), zone.deploy()
    zone.call("vm.vmgroupadd", first, 0, "a")
    for vm, name, error in ((first, "a", "already"), (second, "a", "ANTI_"), (second, "x", "Role")):
        with pytest.raises(Failure, match=error):
            zone.call("vm.vmgroupadd", vm, 0, name)
    zone.set("vm", second, role("a"))
    assert "vmgroup-add" in zone.shown("vm", second, "//TEMPLATE_WARNING")[0]
    zone.call("vm.vmgroupdel", first)
    zone.call("vm.vmgroupadd", second, 0, "a")
    assert zone.shown("vmgroup", 0, "//VMS") == ["1"]
    zone.call("vmgroup.delete", 0)
    zone.call("vm.migrate", second, zone.next_host(second), True, False, -1, 0)
    assert zone.known.rows("SELECT * FROM vmgroup_members") == []


def test_joining_needs_the_right_to_use_the_group(zone):
    zone.call("vmgroup.allocate", parse(f"NAME=theirs {APART}"))
    with pytest.raises(Failure, match="USE VMGROUP"):
        zone.create("VMGROUP=[VMGROUP_ID=0, ROLE=a]")
    with pytest.raises(Failure, match="USE VMGROUP"):
        zone.call("vm.vmgroupadd", zone.create(), 0, "a", caller=ALICE)


def test_a_choice_is_checked_again_against_migrations(zone):
    zone.group(APART)
    first, second, new = (
        zone.deploy(role("a")),
        zone.deploy(role("a"), host=1),
        zone.create(role("a")),
    )
    zone.call("vm.action", "resched", first)
    placement = zone.known.decide(scheduling.plan, new, zone.offers())
    assert zone.next_host(first) == placement.host == 2
    zone.call("vm.migrate", second, 2, True, False, -1, 0)
    with pytest.raises(Failure, match="ANTI_AFFINED"):
        zone.known.decide(scheduling.carry_out, new, placement)
    with pytest.raises(Failure, match="ANTI_AFFINED"):
        zone.known.decide(rescheduling.carry_out, first, 2)
    zone.run()
    zone.declare()
    with pytest.raises(Failure, match="ANTI_AFFINED"):
        zone.evacuate(first, 2)
    assert zone.next_host(first) == 1


def test_a_locked_vm_keeps_a_rescheduled_affined_one(zone):
    zone.group(TOGETHER)
    for _ in range(2):
        zone.call("vm.action", "resched", zone.deploy(role("a")))
    zone.call("vm.lock", 1, 1, False)
    screening = zone.known.decide(rescheduling.screen, 0, zone.offers())
    with pytest.raises(Failure, match="must stay with VM 1"):
        zone.known.decide(rescheduling.plan, 0, zone.offers(), screening)


@pytest.mark.parametrize("cause", ["resched", "flush", "fence"])
def test_affined_vms_only_move_together(zone, cause):
    zone.group(TOGETHER)
    vms = [zone.deploy(role("a")) for _ in range(2)]
    with pytest.raises(Failure, match="AFFINED"):
        zone.next_host(0)
    if cause == "fence":
        zone.declare()
    elif cause == "flush":
        zone.call("host.status", 0, 1)
    else:
        zone.call("vm.action", "resched", 1)
    for vm in vms:
        if cause == "fence":
            zone.evacuate(vm, zone.next_host(vm))
        else:
            zone.call("vm.action", "resched", vm)
            zone.known.decide(rescheduling.carry_out, vm, zone.next_host(vm))
    zone.run()
    assert zone.hosts() == [1, 1]
